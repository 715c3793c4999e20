// The search box of the Keys tab. Its text is kept in the address.

import { useNavigate, useSearch } from '@tanstack/react-router'
import { useEffect, useState } from 'react'
import { useT } from '../../i18n'
import { Input } from '../../ui/Input'
import { formatQuery, parseQuery } from './query'

/** Milliseconds without typing before the text takes effect. */
const REST = 300

export function SearchBox() {
  const t = useT()
  const applied = formatQuery(useSearch({ from: '/shell/instances/$id/keys' }))
  const navigate = useNavigate({ from: '/instances/$id/keys' })
  // Without a draft the field follows the address, which the Back button changes too.
  const [draft, setDraft] = useState<string>()
  if (draft === applied) setDraft(undefined)
  useEffect(() => {
    if (draft === undefined) return
    const apply = () => navigate({ search: parseQuery(draft), replace: true, resetScroll: false })
    const timer = setTimeout(apply, REST)
    return () => clearTimeout(timer)
  }, [draft, navigate])
  return (
    <Input
      aria-label={t('keys.search')}
      placeholder={t('keys.search')}
      value={draft ?? applied}
      onChange={setDraft}
      type="search"
      spellCheck={false}
      className="mono"
    />
  )
}
