import { useEffect, useRef } from 'react'
import { ApiError } from './client'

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

/**
 * Returns a function that sends a request until the server stops answering `ResourceUnavailable`, as it does during slow
 * work. No request is sent after the component has unmounted.
 */
export function useRepeat() {
  const isMounted = useMounted()
  return async <T>(send: () => Promise<T>): Promise<T> => {
    for (;;) {
      try {
        return await send()
      } catch (error) {
        if (!(error instanceof ApiError && error.code === 'ResourceUnavailable')) throw error
        await pause()
        if (!isMounted.current) throw error
      }
    }
  }
}
