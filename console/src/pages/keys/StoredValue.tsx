// The value of a key: as a Kubernetes object, as JSON, as text and as bytes.

import { useMemo, useState } from 'react'
import type { EtcdKubernetesObject } from '../../api/types'
import { syntaxOf, type Token } from '../../editor/syntax'
import { useCodeMirror } from '../../editor/useCodeMirror'
import { useT } from '../../i18n'
import { Code } from '../../ui/Copy'
import { Tabs } from '../../ui/Tabs'
import { Button } from '../../ui/td'
import { bytes } from '../snapshots/backups'
import { piecesOf } from './text'
import { bytesOf, DUMPED, shown } from './value'

/** In characters. A longer text would take too many elements. */
const MOST_HIGHLIGHTED = 100_000

type MaybeObject = EtcdKubernetesObject | null | undefined

export function StoredValue({ content, encoding, object }: { content: string; encoding: string; object: MaybeObject }) {
  const t = useT()
  const [isRevealed, setRevealed] = useState(false)
  const yaml = yamlOf(object, isRevealed)
  // Every other view has a Secret's data too.
  const raw = object?.SecretYaml && !isRevealed ? [] : shown(content, encoding).views
  const size = bytesOf(content, encoding).length
  const views = [...(yaml ? [{ name: 'yaml', text: yaml.replace(/\n$/, '') } as const] : []), ...raw]
  return (
    <>
      <ObjectNotes objects={[object]} isRevealed={isRevealed} onReveal={setRevealed} />
      {views.length > 0 && (
        <Tabs
          label={t('keys.value')}
          tabs={views.map(({ name, text }) => ({
            name: t(`keys.view.${name}`),
            content: (
              <>
                {name === 'hex' && size > DUMPED && (
                  <p className="quiet small">{t('keys.hexCut', { shown: bytes(DUMPED), size: bytes(size) })}</p>
                )}
                <Code code={name === 'json' ? content : text} label={t('keys.value')}>
                  <Highlighted text={text} />
                </Code>
              </>
            ),
          }))}
        />
      )}
    </>
  )
}

export function yamlOf(object: MaybeObject, isRevealed: boolean): string | undefined {
  return (isRevealed ? object?.SecretYaml : undefined) ?? object?.Yaml ?? undefined
}

interface NotesProps {
  objects: MaybeObject[]
  isRevealed: boolean
  onReveal: (isRevealed: boolean) => void
}

/** Labels the objects that cannot be decoded, and offers the data of Secrets. */
export function ObjectNotes({ objects, isRevealed, onReveal }: NotesProps) {
  const t = useT()
  const keys = new Set(objects.flatMap((object) => object?.EncryptedWith ?? []))
  return (
    <>
      {keys.size > 0 && <p className="quiet wrap">{t('keys.encrypted', { key: [...keys].join(', ') })}</p>}
      {objects.some((object) => object?.Format === 'cbor') && <p className="quiet">{t('keys.cbor')}</p>}
      {objects.some((object) => object?.SecretYaml) && (
        <div className="inline">
          <Button size="small" variant="outline" onClick={() => onReveal(!isRevealed)}>
            {t(isRevealed ? 'keys.hideSecret' : 'keys.showSecret')}
          </Button>
        </div>
      )}
    </>
  )
}

/** A text whose invisible characters are highlighted escapes, so that they cannot be taken for the text's own. */
export function Faithful({ text, tokens }: { text: string; tokens?: Token[] | undefined }) {
  return piecesOf(text, tokens).map(({ at, text: piece, kind }) => {
    if (kind === 'escape') return <mark key={at}>{piece}</mark>
    if (!kind) return piece
    return (
      <span key={at} className={`syntax-${kind}`}>
        {piece}
      </span>
    )
  })
}

/** The text is shown at once, and gets its colours when the highlighter has loaded. */
function Highlighted({ text }: { text: string }) {
  const syntax = text.length <= MOST_HIGHLIGHTED ? syntaxOf(text) : undefined
  const codeMirror = useCodeMirror(syntax !== undefined)
  const tokens = useMemo(() => syntax && codeMirror?.tokensOf(text, syntax), [codeMirror, syntax, text])
  return <Faithful text={text} tokens={tokens} />
}
