import { useRead } from '../../api/queries'
import { useT } from '../../i18n'
import { Alert } from '../../ui/Notice'
import { Prose } from '../../ui/Prose'

/** Warns of stored policies and trust policies that are invalid. */
export function Problems() {
  const t = useT()
  const problems = useRead('ListPolicyProblems', {}).data?.Problems ?? []
  if (problems.length === 0) return null
  const message = (
    <>
      <p>{t('policy.invalid')}</p>
      <ul>
        {problems.map(({ Kind, Name, Message }) => (
          <li key={`${Kind}/${Name}`}>
            <strong>{t(Kind === 'Role' ? 'policy.invalidRole' : 'policy.invalidPolicy', { name: Name })}</strong>{' '}
            <Prose text={Message} />
          </li>
        ))}
      </ul>
    </>
  )
  return <Alert theme="warning" message={message} />
}
