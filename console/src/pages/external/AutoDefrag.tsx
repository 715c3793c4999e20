// The owner's consent to the automatic defragmentation of an attached cluster, and its maintenance window.

import { useState } from 'react'
import type { ResponseOf } from '../../api/client'
import { useT } from '../../i18n'
import { Field } from '../../ui/Field'
import { Input } from '../../ui/Input'
import { Select } from '../../ui/Select'
import { Editor, Setting, useOnOff } from '../configuration/Setting'

type Attachment = ResponseOf<'DescribeEtcdAttachment'>

export function AutoDefrag({ attachment }: { attachment: Attachment | undefined }) {
  const t = useT()
  // A window without a time zone is in UTC.
  const own = attachment?.MaintenanceWindow?.replace(/^\S+$/, '$& UTC')
  return (
    <Setting
      needs="ModifyEtcdMaintenance"
      title={t('autoDefrag.title')}
      value={useOnOff(attachment?.AutoDefrag)}
      note={attachment?.AutoDefrag && (own ? t('autoDefrag.window', { window: own }) : t('autoDefrag.defaultWindow'))}
      editor={attachment && <AutoDefragEditor attachment={attachment} />}
    />
  )
}

/** Only edited fields are sent, so a new window cannot bring back a consent that somebody withdrew meanwhile. */
function AutoDefragEditor({ attachment }: { attachment: Attachment }) {
  const t = useT()
  const [consent, setConsent] = useState<string>()
  const [period, setPeriod] = useState<string>()
  const choices = [
    { value: 'true', label: t('common.on') },
    { value: 'false', label: t('common.off') },
  ]
  const request = {
    ...(consent !== undefined && { AutoDefrag: consent === 'true' }),
    ...(period !== undefined && { MaintenanceWindow: period.trim() }),
  }
  return (
    <Editor
      action="ModifyEtcdMaintenance"
      request={request}
      hint={t('autoDefrag.hint')}
      disabled={Object.keys(request).length === 0}
    >
      {(form) => (
        <>
          <Field label={t('autoDefrag.title')}>
            {(control) => (
              <Select
                {...control}
                value={consent ?? String(attachment.AutoDefrag === true)}
                onChange={setConsent}
                choices={choices}
              />
            )}
          </Field>
          <Field
            label={t('settings.MaintenanceWindow')}
            hint={t('settings.windowHint')}
            problem={form.problem('MaintenanceWindow')}
          >
            {(control) => (
              <Input {...control} value={period ?? attachment.MaintenanceWindow ?? ''} onChange={setPeriod} />
            )}
          </Field>
        </>
      )}
    </Editor>
  )
}
