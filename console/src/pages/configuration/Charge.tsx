// The instance's usage and cost, and the renewal of a prepaid period.

import { useFeature } from '../../api/features'
import { useRead } from '../../api/queries'
import { useDraft } from '../../drafts'
import { useT } from '../../i18n'
import { Field } from '../../ui/Field'
import { Input } from '../../ui/Input'
import { ExactTime } from '../../ui/Time'
import { numberOf } from '../../ui/useForm'
import { Editor, Setting, type State } from './Setting'

export function Charge({ instance: { InstanceId: id } }: State) {
  const t = useT()
  const charge = useRead('DescribeEtcdCharge', { InstanceId: id }).data
  const usage = useRead('DescribeEtcdUsage', { InstanceIds: [id], Limit: 1 }).data
  const hasBilling = useFeature('Billing')
  if (!charge || !(hasBilling || charge.ExpiresAt)) return null
  const total = usage?.Total
  const cost =
    total?.Cost !== null && total?.Cost !== undefined
      ? t('charge.cost', { cost: `${total.Cost} ${usage?.Currency}` })
      : ''
  const prepaid = charge.ExpiresAt && (
    <>
      {t('charge.ends')} <ExactTime at={charge.ExpiresAt} />
    </>
  )
  return (
    <Setting
      needs="RenewEtcdInstance"
      title={t('charge.title')}
      value={prepaid || t('charge.hourly')}
      note={total && `${t('charge.used', { members: total.MemberHours, disk: total.DiskHours })} ${cost}`}
      action={t('charge.renew')}
      editor={prepaid && <RenewalEditor />}
    />
  )
}

function RenewalEditor() {
  const t = useT()
  const [months, setMonths] = useDraft('renewal', '1')
  return (
    <Editor
      action="RenewEtcdInstance"
      request={{ Period: numberOf(months) }}
      hint={t('charge.prepaid')}
      submit={t('charge.renew')}
    >
      {(form) => (
        <Field label={t('charge.months')} problem={form.problem('Period')}>
          {(control) => <Input {...control} value={months} onChange={setMonths} inputMode="numeric" />}
        </Field>
      )}
    </Editor>
  )
}
