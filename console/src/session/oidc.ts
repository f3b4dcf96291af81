// Signs in with OpenID Connect: an authorization code with PKCE, for a client without a secret.

import * as oauth from 'oauth4webapi';
import { clockOffsetMs } from '../api/clock';
import type { Oidc } from '../api/settings';
import { links } from '../routing/links';

const STORAGE_KEY = 'flotilla.sign-in';

/** What must survive the visit to the issuer. */
interface Attempt {
  verifier: string;
  state: string;
  returnTo: string;
}

const redirectUri = () => location.origin + links.signedIn;

/** Leaves the console for the sign-in page of the issuer. */
export async function beginOidc(oidc: Oidc): Promise<void> {
  if (!isSecureContext) throw new Error('single sign-on needs a node with TLS: open the console with https');
  const server = await discover(oidc);
  const attempt: Attempt = {
    verifier: oauth.generateRandomCodeVerifier(),
    state: oauth.generateRandomState(),
    returnTo: location.pathname + location.search,
  };
  const url = new URL(server.authorization_endpoint ?? '');
  const parameters = {
    response_type: 'code',
    client_id: oidc.client_id,
    redirect_uri: redirectUri(),
    scope: oidc.scope,
    state: attempt.state,
    code_challenge: await oauth.calculatePKCECodeChallenge(attempt.verifier),
    code_challenge_method: 'S256',
  };
  for (const [name, value] of Object.entries(parameters)) url.searchParams.set(name, value);
  sessionStorage.setItem(STORAGE_KEY, JSON.stringify(attempt));
  location.assign(url);
}

/** Exchanges the code in the address that the issuer has redirected to. */
export async function finishOidc(
  oidc: Oidc,
  callback: URL,
): Promise<{ accessToken: string; returnTo: string }> {
  const attempt: Attempt | null = JSON.parse(sessionStorage.getItem(STORAGE_KEY) ?? 'null');
  sessionStorage.removeItem(STORAGE_KEY);
  if (!attempt) throw new Error('this sign-in was not begun in this tab: sign in again');

  const server = await discover(oidc);
  const client = { client_id: oidc.client_id, [oauth.clockSkew]: clockOffsetMs.get() / 1_000 };
  try {
    const code = oauth.validateAuthResponse(server, client, callback, attempt.state);
    const response = await oauth.authorizationCodeGrantRequest(
      server,
      client,
      oauth.None(),
      code,
      redirectUri(),
      attempt.verifier,
      transport(oidc),
    );
    const tokens = await oauth.processAuthorizationCodeResponse(server, client, response);
    return { accessToken: tokens.access_token, returnTo: attempt.returnTo };
  } catch (error) {
    const isRefusal =
      error instanceof oauth.AuthorizationResponseError || error instanceof oauth.ResponseBodyError;
    throw isRefusal
      ? new Error(`the issuer has refused the sign-in: ${error.error_description ?? error.error}`)
      : error;
  }
}

async function discover(oidc: Oidc): Promise<oauth.AuthorizationServer> {
  const issuer = new URL(oidc.issuer);
  const response = await oauth.discoveryRequest(issuer, transport(oidc)).catch(() => {
    throw new Error(
      `the issuer ${oidc.issuer} does not answer, or does not allow requests from ${location.origin}`,
    );
  });
  return oauth.processDiscoveryResponse(issuer, response);
}

/** Requests without TLS are allowed only if the operator has configured such an issuer. */
function transport({ issuer }: Oidc) {
  return { [oauth.allowInsecureRequests]: issuer.startsWith('http:') };
}
