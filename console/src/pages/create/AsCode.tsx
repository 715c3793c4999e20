import { apiSnippets } from '../../api/snippets'
import { useT } from '../../i18n'
import { useSession } from '../../session'
import { Code } from '../../ui/Copy'
import { Tabs } from '../../ui/Tabs'
import { PLACEHOLDER } from '../ca'
import { type Draft, toRequest } from './request'

/** The form's request as code, without its secrets. */
export function AsCode({ draft }: { draft: Draft }) {
  const t = useT()
  const region = useSession()?.region ?? ''
  const request = toRequest({
    ...draft,
    ca: draft.ca && PLACEHOLDER,
    rootPassword: '…',
    watch: { ...draft.watch, password: '…' },
  })
  // tccli does not know these parameters.
  const extension = [request.ClientCa, request.AllowedNetworks, request.Archive, request.ClientAuth].some(
    (value) => value !== undefined,
  )
  const call = { action: 'CreateEtcdInstance', request: { ...request }, region, origin: location.origin, extension }
  const snippets = [{ name: 'JSON', code: JSON.stringify(request, null, 2) }, ...apiSnippets(call)]
  return (
    <details>
      <summary>{t('create.asCode')}</summary>
      <Tabs
        label={t('create.asCode')}
        tabs={snippets.map(({ name, code }) => ({ name, content: <Code code={code} label={name} /> }))}
      />
    </details>
  )
}
