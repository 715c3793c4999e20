// A field whose text is a parameter in the address of the Keys tab.

import { useNavigate, useSearch } from '@tanstack/react-router'
import { useEffect, useState } from 'react'
import { Input } from '../../ui/Input'

/** Milliseconds without typing before the text takes effect. */
const REST = 300

export function Filter({ name, label }: { name: 'prefix' | 'contains'; label: string }) {
  const applied = useSearch({ from: '/shell/instances/$id/keys' })[name] ?? ''
  const navigate = useNavigate({ from: '/instances/$id/keys' })
  // Without a draft the field follows the address, which the Back button changes too.
  const [draft, setDraft] = useState<string>()
  if (draft === applied) setDraft(undefined)
  useEffect(() => {
    if (draft === undefined) return
    const apply = () =>
      navigate({
        search: ({ key: _, ...others }) => ({ ...others, [name]: draft || undefined }),
        replace: true,
        resetScroll: false,
      })
    const timer = setTimeout(apply, REST)
    return () => clearTimeout(timer)
  }, [draft, name, navigate])
  return (
    <Input
      aria-label={label}
      placeholder={label}
      value={draft ?? applied}
      onChange={setDraft}
      type={name === 'contains' ? 'search' : 'text'}
      spellCheck={false}
      className="mono"
    />
  )
}
