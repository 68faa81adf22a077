// An identity provider for the tests: oidc-provider, where one person is signed in without being asked.
//
//   node provider.mjs PACKAGES PORT REDIRECT_URI…
//
// PACKAGES is the folder that has `node_modules`. `PUT /wrong/CLAIM` has the next tokens claim something else there; `PUT
// /wrong/key` has them signed by another issuer's key, `/wrong/basic` refuses HTTP Basic authentication,
// `/wrong/userinfo` refuses userinfo requests, and `PUT /wrong/` ends it. `PUT /account/SUBJECT/EMAIL` selects who is
// signed in next.

import { createRequire } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'

const [packages, port, ...redirects] = process.argv.slice(2)
const require = createRequire(join(packages, 'package.json'))
const load = (name) => import(pathToFileURL(require.resolve(name)))
const { Provider } = await load('oidc-provider')
const { SignJWT, decodeJwt, exportJWK, generateKeyPair } = await load('jose')

const issuer = `http://127.0.0.1:${port}`
const [own, foreign] = await Promise.all([1, 2].map(() => generateKeyPair('RS256', { extractable: true })))
const jwk = { ...(await exportJWK(own.privateKey)), kid: 'own', use: 'sig', alg: 'RS256' }
let wrong = ''
let account = { subject: 'ada' }

const provider = new Provider(issuer, {
  clients: [{ client_id: 'vault', client_secret: 'a:secret/+%', redirect_uris: redirects }],
  jwks: { keys: [jwk] },
  cookies: { keys: ['of the tests'] },
  claims: { openid: ['sub'], groups: ['groups'], email: ['email', 'email_verified'] },
  features: { devInteractions: { enabled: false } },
  interactions: { url: (_, interaction) => `/interaction/${interaction.uid}` },
  findAccount: (_, id) => ({
    accountId: id,
    claims: () => ({ sub: id, groups: ['ops'], email: account.email, email_verified: true }),
  }),
  async loadExistingGrant({ oidc }) {
    const grant = new oidc.provider.Grant({ clientId: oidc.client.clientId, accountId: oidc.session.accountId })
    grant.addOIDCScope('openid groups email')
    await grant.save()
    return grant
  },
})

provider.use(async (context, next) => {
  if (context.path.startsWith('/interaction/')) {
    await provider.interactionFinished(context.req, context.res, { login: { accountId: account.subject } })
    context.respond = false
    return
  }
  if (context.method === 'PUT') {
    const [, setting, value, email] = context.path.split('/')
    if (setting === 'account') account = { subject: value, email }
    else wrong = value
    context.status = 204
    return
  }
  // Like providers behind a firewall that blocks anonymous clients.
  const isAnonymous = context.path === '/token' && !context.get('user-agent')
  const usesBasic = context.path === '/token' && context.get('authorization')
  if (isAnonymous || (wrong === 'basic' && usesBasic) || (wrong === 'userinfo' && context.path === '/me')) {
    context.status = 401
    context.body = { error: 'invalid_client' }
    return
  }
  await next()
  if (wrong && context.body?.id_token) {
    const claims = decodeJwt(context.body.id_token)
    if (wrong !== 'key') claims[wrong] = 'wrong'
    const token = new SignJWT(claims).setProtectedHeader({ alg: 'RS256', kid: 'own' })
    context.body.id_token = await token.sign(wrong === 'key' ? foreign.privateKey : own.privateKey)
  }
})

provider.listen(Number(port), '127.0.0.1', () => console.log('listening'))
