// Takes an instance out of cetcd. The release can be confirmed only after its files were downloaded.

import { useMutation } from '@tanstack/react-query'
import { useNavigate } from '@tanstack/react-router'
import { useEffect, useRef, useState } from 'react'
import { useChange } from '../../api/queries'
import { prepareRelease } from '../../api/release'
import { useT } from '../../i18n'
import { Confirm } from '../../ui/Confirm'
import { download } from '../../ui/Copy'
import { Alert } from '../../ui/Notice'
import { Failure } from '../../ui/States'
import { Button, Checkbox } from '../../ui/td'
import { useShownInstance } from './context'

export function Release() {
  const t = useT()
  const instance = useShownInstance()
  const [asking, setAsking] = useState(false)
  return (
    <section className="card danger-zone" aria-labelledby="release">
      <div>
        <h2 id="release">{t('release.title')}</h2>
        <p className="quiet">{t(instance.DeletionProtection ? 'release.protected' : 'release.hint')}</p>
      </div>
      <Button
        needs="ReleaseEtcdInstance"
        theme="danger"
        variant="outline"
        disabled={Boolean(instance.DeletionProtection) || instance.Status === 'deleting'}
        onClick={() => setAsking(true)}
      >
        {t('release.start')}
      </Button>
      {asking && <ReleaseDialog onClose={() => setAsking(false)} />}
    </section>
  )
}

function ReleaseDialog({ onClose }: { onClose: () => void }) {
  const t = useT()
  const { InstanceId, Name } = useShownInstance()
  const change = useChange()
  const navigate = useNavigate()
  // A page cannot see whether the browser has finished saving a download, so the user has to confirm that.
  const [isSaved, setSaved] = useState(false)
  const file = `${InstanceId}-release.tar`
  const running = useRef<AbortController>(undefined)
  useEffect(() => () => running.current?.abort(), [])
  const prepare = useMutation({
    mutationFn: async () => {
      setSaved(false)
      running.current = new AbortController()
      const { archive, checksum } = await prepareRelease(InstanceId, running.current.signal)
      download(file, archive)
      return checksum
    },
  })
  const isStopped = running.current?.signal.aborted
  return (
    <Confirm
      title={t('release.dialog', { name: Name })}
      name={Name}
      action={t('release.start')}
      danger
      disabled={!prepare.isSuccess || !isSaved}
      onStop={prepare.isPending ? () => running.current?.abort() : undefined}
      onClose={onClose}
      onConfirm={async () => {
        await change('ReleaseEtcdInstance', { InstanceId, Checksum: prepare.data })
        void navigate({ to: '/instances' })
      }}
    >
      <Alert theme="warning" message={t('release.warning')} />
      <p className="quiet">{t('release.files')}</p>
      <div>
        <Button variant="outline" loading={prepare.isPending} onClick={() => prepare.mutate()}>
          {t('release.download')}
        </Button>
      </div>
      {prepare.isError && !isStopped && <Failure error={prepare.error} />}
      {prepare.isError && isStopped && <Alert theme="info" role="status" message={t('release.stopped')} />}
      {prepare.isSuccess && (
        <Checkbox checked={isSaved} onChange={setSaved}>
          {t('release.saved', { file })}
        </Checkbox>
      )}
    </Confirm>
  )
}
