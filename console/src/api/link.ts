// Signing in with the link that `cetcd console` prints.

import { DEFAULT_REGION, signIn } from '../session'
import { callUnsigned } from './client'
import type { RedeemSignInCodeResponse } from './types'

let failure: unknown

/** Why the link that opened this page did not work. */
export function linkFailure(): unknown {
  return failure
}

/** Signs in if the address has a code. Call it before the router starts, which would copy the code into a query. */
export async function redeemLink(): Promise<void> {
  const link = new URLSearchParams(location.hash.slice(1))
  const code = link.get('sign-in')
  if (!code) return
  history.replaceState(null, '', location.pathname)
  try {
    const answer: unknown = await callUnsigned('RedeemSignInCode', { SignInCode: code })
    const given = (answer as RedeemSignInCodeResponse).Credentials
    const region = link.get('region') ?? DEFAULT_REGION
    signIn({ secretId: given.TmpSecretId, secretKey: given.TmpSecretKey, token: given.Token, region }, true)
  } catch (error) {
    failure = error
  }
}
