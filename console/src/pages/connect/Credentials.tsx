// Downloads of the files that a TLS client needs.

import { type ReactNode, useState } from 'react'
import { call } from '../../api/client'
import { FILES } from '../../api/snippets'
import type { EtcdCredential } from '../../api/types'
import { useT } from '../../i18n'
import { download } from '../../ui/Copy'
import { Dialog } from '../../ui/Dialog'
import { Alert } from '../../ui/Notice'
import { Failure } from '../../ui/States'
import { Button } from '../../ui/td'
import type { Needs } from '../../ui/usePermit'

type Part = keyof EtcdCredential

const NAMES: Record<Part, string> = { CACert: FILES.ca, Cert: FILES.cert, Key: FILES.key }
const PARTS: Part[] = ['CACert', 'Cert', 'Key']

/**
 * The credentials of the etcd user root. They are fetched only for a download, because the server takes a fetch as a sign
 * that clients have the current certificate, and clears its expiry warning.
 */
export function Credentials({ id, hasCertificate }: { id: string; hasCertificate: boolean }) {
  const t = useT()
  const [error, setError] = useState<unknown>()
  const [isMissing, setMissing] = useState(false)
  const save = async (part: Part) => {
    setError(undefined)
    try {
      const { Credentials } = await call('DescribeEtcdCredentials', { InstanceId: id, Temporary: part !== 'Cert' })
      const text = Credentials?.[0]?.[part]
      setMissing(!text)
      if (text) download(NAMES[part], text)
    } catch (failure) {
      setError(failure)
    }
  }
  return (
    <>
      <p className="quiet">{t(hasCertificate ? 'access.hint' : 'access.caHint')}</p>
      <Files
        parts={hasCertificate ? PARTS : ['CACert']}
        needs="DescribeEtcdCredentials"
        save={(part) => void save(part)}
        notes={{ CACert: t('access.ca'), Cert: t('access.cert'), Key: t('access.key') }}
      />
      {isMissing && <Alert theme="info" role="status" message={t('certificates.notReady')} />}
      {error !== undefined && <Failure error={error} />}
      {hasCertificate && <p className="quiet small">{t('access.secret')}</p>}
    </>
  )
}

interface IssuedProps {
  title: string
  credential: EtcdCredential
  onClose: () => void
  children: ReactNode
}

/** The files of a certificate that was just issued. Only the CA can be downloaded again later. */
export function IssuedFiles({ title, credential, onClose, children }: IssuedProps) {
  const t = useT()
  const [saved, setSaved] = useState<Part[]>([])
  const save = (part: Part) => {
    download(NAMES[part], credential[part] ?? '')
    setSaved([...saved, part])
  }
  return (
    <Dialog title={title} hasSecret={!saved.includes('Key') || !saved.includes('Cert')} onClose={onClose}>
      <div className="stack">
        <Alert theme="warning" message={t('certificates.once')} />
        <Files parts={PARTS} save={save} />
        {children}
      </div>
    </Dialog>
  )
}

interface FilesProps {
  parts: Part[]
  save: (part: Part) => void
  notes?: Record<Part, string>
  needs?: Needs
}

function Files({ parts, save, notes, needs }: FilesProps) {
  const t = useT()
  return (
    <ul className="files">
      {parts.map((part) => (
        <li key={part}>
          <Button needs={needs} variant="outline" size="small" onClick={() => save(part)}>
            {t('access.download', { name: NAMES[part] })}
          </Button>
          {notes && <span className="quiet small">{notes[part]}</span>}
        </li>
      ))}
    </ul>
  )
}
