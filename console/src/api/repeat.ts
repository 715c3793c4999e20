import { useEffect, useRef } from 'react'

const PAUSE = 1000

/** Lets a loop of requests stop when its dialog is closed. */
export function useMounted() {
  const isMounted = useRef(false)
  useEffect(() => {
    isMounted.current = true
    return () => {
      isMounted.current = false
    }
  }, [])
  return isMounted
}

export const pause = () => new Promise((resolve) => setTimeout(resolve, PAUSE))
