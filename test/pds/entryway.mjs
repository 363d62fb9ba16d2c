// A small entryway for tests. As at Bluesky, it holds the passwords and issues the tokens, while a
// reference PDS holds the repositories and forwards session calls to it. It keeps its sessions in memory.
import crypto from 'node:crypto'
import http from 'node:http'
import { Secp256k1Keypair } from '@atproto/crypto'
import plc from '@did-plc/lib'

const ENTRYWAY_DID = 'did:web:entryway.test'
const PDS_DID = 'did:web:localhost'
const HOUR = 3600

class XrpcError extends Error {
  constructor(status, error) {
    super(error)
    this.status = status
  }
}

const encode = (value) => Buffer.from(JSON.stringify(value)).toString('base64url')
const claimsOf = (token) => JSON.parse(Buffer.from(token.split('.')[1] ?? 'e30', 'base64url'))

// startEntryway listens on a free port. It returns its URL, the settings for the PDS at pdsUrl,
// and a function that creates an account once that PDS runs.
export async function startEntryway({ pdsUrl, adminPassword }) {
  const jwtKey = await Secp256k1Keypair.create()
  const rotationKey = await Secp256k1Keypair.create()
  const accounts = []
  const refreshTokens = new Map() // token → { account, scope }

  const callPds = async (method, body) => {
    const response = await fetch(`${pdsUrl}/xrpc/${method}`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', ...(method.includes('.admin.') && { authorization: 'Basic ' + btoa('admin:' + adminPassword) }) },
      body: JSON.stringify(body),
    })
    if (!response.ok) throw new Error(`${method}: ${response.status} ${await response.text()}`)
    return response.json()
  }

  const sign = async (typ, claims, lifetime) => {
    const iat = Math.floor(Date.now() / 1000)
    const text = encode({ typ, alg: 'ES256K' }) + '.' + encode({ ...claims, iat, exp: iat + lifetime, jti: crypto.randomUUID() })
    const signature = await jwtKey.sign(Buffer.from(text))
    return text + '.' + Buffer.from(signature).toString('base64url')
  }

  const describe = ({ did, handle, active }) => ({ did, handle, active })

  const openSession = async (account, scope) => {
    const accessJwt = await sign('at+jwt', { scope, sub: account.did, aud: PDS_DID }, 2 * HOUR)
    const refreshJwt = await sign('refresh+jwt', { scope: 'com.atproto.refresh', sub: account.did, aud: ENTRYWAY_DID }, 90 * 24 * HOUR)
    refreshTokens.set(refreshJwt, { account, scope })
    return { ...describe(account), accessJwt, refreshJwt }
  }

  // The PDS has verified the token. It forwards either that token or a service token of its own.
  const caller = (token) => {
    const { sub, iss } = claimsOf(token)
    const account = accounts.find((a) => a.did === (sub ?? iss))
    if (!account) throw new XrpcError(401, 'AuthMissing')
    return account
  }

  const setActive = async (account, active) => {
    account.active = active
    const subject = { $type: 'com.atproto.admin.defs#repoRef', did: account.did }
    await callPds('com.atproto.admin.updateSubjectStatus', { subject, deactivated: { applied: !active } })
  }

  const methods = {
    createSession: (_, { identifier, password }) => {
      const account = accounts.find((a) => a.did === identifier || a.handle === identifier)
      const scope = account?.scopes.get(password)
      if (!scope) throw new XrpcError(401, 'AuthenticationRequired')
      return openSession(account, scope)
    },
    refreshSession: (token) => {
      const session = refreshTokens.get(token)
      if (!session) throw new XrpcError(400, 'ExpiredToken')
      return openSession(session.account, session.scope)
    },
    deleteSession: (token) => void refreshTokens.delete(token),
    getSession: (token) => describe(caller(token)),
    createAppPassword: (token, { name }) => {
      const password = crypto.randomUUID()
      caller(token).scopes.set(password, 'com.atproto.appPass')
      return { name, password, createdAt: new Date().toISOString() }
    },
    activateAccount: (token) => setActive(caller(token), true),
    deactivateAccount: (token) => setActive(caller(token), false),
  }

  const answer = async (request) => {
    const method = methods[request.url.replace('/xrpc/com.atproto.server.', '')]
    if (!method) throw new XrpcError(401, 'AuthMissing') // An entryway serves no repository.
    const body = Buffer.concat(await Array.fromAsync(request)).toString()
    const token = (request.headers.authorization ?? '').replace('Bearer ', '')
    return method(token, JSON.parse(body || '{}'))
  }

  const server = http.createServer(async (request, response) => {
    const send = (status, value) => {
      response.writeHead(status, value && { 'content-type': 'application/json' })
      response.end(JSON.stringify(value))
    }
    try {
      send(200, await answer(request))
    } catch (err) {
      send(err.status ?? 500, { error: err.status ? err.message : 'InternalServerError', message: err.message })
    }
  })
  await new Promise((ok) => server.listen(0, '127.0.0.1', ok))
  const url = `http://localhost:${server.address().port}`

  const createAccount = async ({ handle, password }) => {
    const { signingKey } = await callPds('com.atproto.server.reserveSigningKey', {})
    const { did, op } = await plc.createOp({ signingKey, rotationKeys: [rotationKey.did()], handle, pds: pdsUrl, signer: rotationKey })
    await callPds('com.atproto.server.createAccount', { did, handle, plcOp: op })
    accounts.push({ did, handle, active: true, scopes: new Map([[password, 'com.atproto.access']]) })
    return did
  }

  const settings = {
    serviceDid: PDS_DID,
    entrywayUrl: url,
    entrywayDid: ENTRYWAY_DID,
    entrywayJwtVerifyKeyK256PublicKeyHex: jwtKey.publicKeyStr('hex'),
    entrywayPlcRotationKey: rotationKey.did(),
  }
  return { url, settings, createAccount }
}
