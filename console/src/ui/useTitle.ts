// The title of the browser's tab is the page's own heading, with the view that is open: no page can forget to set it.

import { useEffect } from 'react'

export function useTitle(): void {
  useEffect(() => {
    const name = () => {
      const text = (selector: string) => document.querySelector(selector)?.textContent
      const parts = [text('.views [aria-current=page]') ?? text('.subnav [aria-current=page]'), text('h1')]
      const title = [...parts, 'cetcd'].filter(Boolean).join(' · ')
      if (document.title !== title) document.title = title
    }
    name()
    const changes = new MutationObserver(name)
    changes.observe(document.body, { subtree: true, childList: true, characterData: true, attributeFilter: ['aria-current'] })
    return () => {
      changes.disconnect()
      document.title = 'cetcd'
    }
  }, [])
}
