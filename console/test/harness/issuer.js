import { generateKeyPairSync } from 'node:crypto';
import { createServer } from 'node:http';
import Provider from 'oidc-provider';
import { closeServer, listen } from './processes.js';

export const CLIENT_ID = 'flotilla-console';
/** Nodes accept a token for this long after its expiry. The issuer subtracts it, so that tests need not wait. */
const LEEWAY_SECONDS = 60;
const RESOURCE = 'urn:flotilla';

/** An OpenID Connect issuer that requires PKCE. Its user is `operator`, who needs no password. */
export class Issuer {
  url;
  tokenSeconds = 600;
  refusesUser = false;
  #server = createServer((request, response) => this.#handle(request, response));
  #provider;
  #keys = [generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' })];

  static async start() {
    const issuer = new Issuer();
    issuer.url = await listen(issuer.#server);

    // The nodes ask for the keys before the address of the console is known.
    issuer.register('http://127.0.0.1');
    return issuer;
  }

  /** Registers the console at an origin as the only client. */
  register(origin) {
    this.#provider = new Provider(this.url, {
      jwks: { keys: this.#keys },
      cookies: { keys: ['test'] },
      clients: [
        {
          client_id: CLIENT_ID,
          token_endpoint_auth_method: 'none',
          redirect_uris: [`${origin}/console/signed-in`],
        },
      ],
      clientBasedCORS: (_context, caller) => caller === origin,
      findAccount: (_context, sub) => ({ accountId: sub, claims: () => ({ sub }) }),
      ttl: { AccessToken: () => this.tokenSeconds, Grant: 600, IdToken: 600, Interaction: 600, Session: 600 },
      formats: {
        customizers: { jwt: (_context, _token, { payload }) => adjustClaims(payload) },
      },
      features: {
        devInteractions: { enabled: false },
        resourceIndicators: {
          defaultResource: () => RESOURCE,
          useGrantedResource: () => true,
          getResourceServerInfo: () => ({
            scope: 'console',
            audience: 'kbroker-inbox',
            accessTokenFormat: 'jwt',
          }),
        },
      },
    });
  }

  stop() {
    closeServer(this.#server);
  }

  async #handle(request, response) {
    const provider = this.#provider;
    if (!request.url.startsWith('/interaction/')) return provider.callback()(request, response);
    if (this.refusesUser)
      return provider.interactionFinished(request, response, {
        error: 'access_denied',
        error_description: 'the account is locked',
      });
    const grant = new provider.Grant({ accountId: 'operator', clientId: CLIENT_ID });
    grant.addOIDCScope('openid profile email');
    grant.addResourceScope(RESOURCE, 'console');
    await provider.interactionFinished(request, response, {
      login: { accountId: 'operator' },
      consent: { grantId: await grant.save() },
    });
  }
}

function adjustClaims(claims) {
  claims.exp -= LEEWAY_SECONDS;
  // The principal is then the user. `flotilla dev --set` cannot set the `principal_claim` of an issuer.
  delete claims.client_id;
}
