// Chooses the one tab that holds an event stream. Over HTTP/1.1 a browser opens only six connections to a server, for all
// of its tabs together, so a stream in each tab would leave none for requests.
//
// The tab that the user turned to last has the turn. No tab depends on another: without the turn, a visible tab polls.
// So nothing is lost if the holder freezes or crashes, or if two tabs claim the turn at once and both give it up.

const CHANNEL = 'cetcd.stream'

/** Calls `work` whenever this tab gets the turn. Its signal is aborted when the turn ends. Returns a function to leave. */
export function takeTurns(work: (turn: AbortSignal) => void): () => void {
  const tabs = new BroadcastChannel(CHANNEL)
  let turn: AbortController | undefined

  const release = () => {
    turn?.abort()
    turn = undefined
  }
  const update = () => {
    if (document.hidden) return release()
    if (turn) return

    turn = new AbortController()
    tabs.postMessage('claimed')
    work(turn.signal)
  }

  tabs.onmessage = release
  document.addEventListener('visibilitychange', update)
  window.addEventListener('focus', update)
  update()

  return () => {
    document.removeEventListener('visibilitychange', update)
    window.removeEventListener('focus', update)
    tabs.close()
    release()
  }
}
