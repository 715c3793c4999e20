// The editor and the highlighter, by CodeMirror. Only `useCodeMirror` may import this file at run time.
//
// The file is built on its own and loaded on demand. It must import nothing else of the console: see vite.config.ts.

import { history, historyKeymap, standardKeymap } from '@codemirror/commands'
import { HighlightStyle, LRLanguage, syntaxHighlighting } from '@codemirror/language'
import { Compartment } from '@codemirror/state'
import { EditorView, highlightSpecialChars, keymap, lineNumbers } from '@codemirror/view'
import { highlightTree, tagHighlighter, tags } from '@lezer/highlight'
import { parser as json } from '@lezer/json'
import { parser as yaml } from '@lezer/yaml'
import type { Syntax, Token } from './syntax'

const LANGUAGES = { json: LRLanguage.define({ parser: json }), yaml: LRLanguage.define({ parser: yaml }) }

/** Each kind has a colour and a class in editor.css. */
const KINDS = [
  { kind: 'name', tag: tags.propertyName },
  { kind: 'string', tag: [tags.string, tags.attributeValue] },
  { kind: 'literal', tag: [tags.number, tags.bool, tags.null, tags.labelName, tags.typeName] },
  { kind: 'comment', tag: [tags.comment, tags.meta] },
]
const CLASSES = tagHighlighter(KINDS.map(({ kind, tag }) => ({ tag, class: kind })))
const COLOURS = HighlightStyle.define(KINDS.map(({ kind, tag }) => ({ tag, color: `var(--syntax-${kind})` })))

const THEME = EditorView.theme({
  '&': { height: '100%' },
  '&.cm-focused': { outline: 'none' },
  '.cm-scroller': { font: '12px/18px var(--mono)' },
  '.cm-content': { caretColor: 'currentColor' },
  '.cm-gutters': { color: 'var(--quiet)', background: 'none', borderColor: 'var(--line)' },
  '.cm-specialChar': { color: 'var(--bad)' },
})

/** Takes over typing over a selection. A browser would keep its colours as inline styles, which the policy refuses. */
const REPLACE_SELECTION = EditorView.domEventHandlers({
  beforeinput: ({ inputType, data }, view) => {
    if (inputType !== 'insertText' || data === null || view.state.selection.main.empty) return false
    view.dispatch(view.state.replaceSelection(data), { userEvent: 'input.type', scrollIntoView: true })
    return true
  },
})

export function tokensOf(text: string, syntax: Syntax): Token[] {
  const tokens: Token[] = []
  highlightTree(LANGUAGES[syntax].parser.parse(text), CLASSES, (from, to, kind) => tokens.push({ from, to, kind }))
  return tokens
}

export interface Settings {
  syntax: Syntax | undefined
  /** For the element that takes the input. */
  attributes: Record<string, string>
}

export interface Editor {
  configure: (settings: Settings) => void
  focus: () => void
  destroy: () => void
}

/**
 * The editor lives in a shadow root of `host`. There, CodeMirror adds its styles as a constructed style sheet. In a
 * document it would add a style element, which the content security policy refuses.
 */
export function createEditor(host: HTMLElement, text: string, onChange: (text: string) => void): Editor {
  const root = host.shadowRoot ?? host.attachShadow({ mode: 'open' })
  const settings = new Compartment()
  const view = new EditorView({
    root,
    parent: root,
    doc: text,
    extensions: [
      settings.of([]),
      THEME,
      REPLACE_SELECTION,
      syntaxHighlighting(COLOURS),
      lineNumbers(),
      highlightSpecialChars(),
      history(),
      // Tab and Escape are not bound, so that they leave the field and the dialog.
      keymap.of([...standardKeymap, ...historyKeymap]),
      EditorView.lineWrapping,
      EditorView.updateListener.of((update) => update.docChanged && onChange(update.state.doc.toString())),
    ],
  })
  return {
    configure: ({ syntax, attributes }) => {
      const extensions = [syntax ? LANGUAGES[syntax] : [], EditorView.contentAttributes.of(attributes)]
      view.dispatch({ effects: settings.reconfigure(extensions) })
    },
    focus: () => view.focus(),
    destroy: () => view.destroy(),
  }
}
