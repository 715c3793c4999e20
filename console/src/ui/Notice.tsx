// A remark in a box, and how urgently it is read aloud. TDesign's brings its icons, which write their style into the
// page: the page's policy refuses that.

import type { ReactNode } from 'react'

interface Props {
  theme: 'info' | 'success' | 'warning' | 'error'
  message: ReactNode
  role?: 'alert' | 'status'
  operation?: ReactNode
}

/** A ref callback. A long dialog scrolls, and a result that appears at its end would otherwise be out of sight. */
export function showInDialog(element: HTMLElement | null): void {
  if (element?.closest('dialog')) element.scrollIntoView({ block: 'nearest' })
}

export function Alert({ theme, message, role, operation }: Props) {
  return (
    <div className={`notice notice-${theme}`} role={role} ref={role === 'alert' ? showInDialog : undefined}>
      <div>{message}</div>
      {operation}
    </div>
  )
}
