// Restoring a moment from the WAL archive.

import { useState } from 'react'
import { useArchive } from '../../api/queries'
import type { Etcd } from '../../api/types'
import { useT } from '../../i18n'
import { ExactTime } from '../../ui/Time'
import { Restore } from '../snapshots/Restore'
import { MomentFields } from './MomentFields'
import { type Moment, parametersOf } from './moment'

interface Props {
  instance: Pick<Etcd, 'InstanceId' | 'Name'>
  canReplace: boolean
  onClose: () => void
}

export function RestoreMoment(props: Props) {
  const t = useT()
  const archive = useArchive(props.instance.InstanceId).data
  const [moment, setMoment] = useState<Moment>({ kind: 'Time', text: '' })
  const PointInTime = parametersOf(moment)
  return (
    <Restore {...props} title={t('archive.restore')} source={PointInTime && { PointInTime }}>
      {archive?.Earliest && (
        <p>
          {t('archive.window')} <ExactTime at={archive.Earliest} /> – <ExactTime at={archive.Latest} />
        </p>
      )}
      <MomentFields kinds={['Time', 'Latest', 'Revision', 'BeforeDeleteOf']} value={moment} onChange={setMoment} />
    </Restore>
  )
}
