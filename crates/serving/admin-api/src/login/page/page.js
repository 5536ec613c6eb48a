
'use strict';
const byId = (id) => document.getElementById(id);

// The console page that sent the user here, or null. Session storage keeps it during single sign-on.
function nextPage() {
  const next = new URLSearchParams(location.search).get('next') ?? sessionStorage.getItem('next');
  if (!next?.startsWith('/console/')) return null;
  const url = new URL(next, location.origin);
  return url.pathname.startsWith('/console/') ? url.pathname + url.search : null;
}
const next = nextPage();
sessionStorage.removeItem('next');
byId('providers').addEventListener('click', () => next && sessionStorage.setItem('next', next));
if (next) byId('console').href = next;

// Calls the API, authenticating with the session cookie or with `key`. Throws an error whose message can be shown to the user.
async function request(method, path, body, key) {
  const headers = { 'Shanraq-Session': 'cookie' };
  if (body) headers['Content-Type'] = 'application/json';
  if (key) headers.Authorization = `Bearer ${key}`;
  const response = await fetch(path, { method, headers, body: body && JSON.stringify(body) });
  const result = await response.json();
  if (!response.ok) throw Object.assign(new Error(result.detail), { status: response.status });
  return result;
}

// Runs a WebAuthn ceremony: 'create' registers a passkey, and 'get' authenticates with one.
async function runCeremony(method, { options, question }) {
  const parser = { create: 'parseCreationOptionsFromJSON', get: 'parseRequestOptionsFromJSON' }[method];
  if (!window.PublicKeyCredential?.[parser]) throw new Error('This browser does not support passkeys. Use a newer browser and open this page over https://.');
  try {
    const credential = await navigator.credentials[method]({ publicKey: PublicKeyCredential[parser](options) });
    return { question, answer: credential.toJSON() };
  } catch (error) {
    const host = options.rpId ?? options.rp.id;
    throw new Error({
      NotAllowedError: 'No passkey was used. The request was cancelled or timed out, or you have no passkey for this ledger.',
      InvalidStateError: 'This device already has a passkey for your account.',
      SecurityError: `Passkeys for this ledger work only at ${host}, not at ${location.hostname}.`,
    }[error.name] ?? error.message);
  }
}

// Runs one action at a time by disabling the buttons, and displays any error.
async function runAction(action) {
  const buttons = [...document.querySelectorAll('button')];
  byId('problem').hidden = true;
  byId('done').textContent = '';
  buttons.forEach((button) => { button.disabled = true; });
  try {
    await action();
  } catch (error) {
    byId('problem').textContent = error.message;
    byId('problem').hidden = false;
    byId('problem').scrollIntoView({ block: 'nearest' });
  } finally {
    buttons.forEach((button) => { button.disabled = false; });
  }
}
const on = (id, type, handler) => byId(id).addEventListener(type, (event) => {
  event.preventDefault();
  runAction(() => handler(event));
});

function passkeyItem(passkey) {
  const [entry, text, remove] = ['li', 'div', 'button'].map((tag) => document.createElement(tag));
  const name = passkey.name || 'Passkey';
  const created = new Date(Number(BigInt(passkey.made) / 1000000n)).toLocaleDateString(undefined, { dateStyle: 'medium' });
  text.textContent = `${name}, since ${created}${passkey.proves_alone ? '' : ', used with your password'}`;
  remove.textContent = 'Remove';
  remove.className = 'secondary';
  remove.setAttribute('aria-label', `Remove ${name}`);
  remove.addEventListener('click', () => runAction(async () => {
    if (!confirm(`Remove ${name}? This logs you out of your other sessions.`)) return;
    await request('POST', `/v1/access/me/passkeys/${passkey.id}/end`);
    await render();
    byId('done').textContent = `${name} was removed.`;
  }));
  entry.append(text, remove);
  return entry;
}

// Renders the logged-in view or the login form. A newly issued `session` may add a restricted scope and recovery codes.
async function render(session = {}) {
  if (!isSecureContext) throw new Error('This connection is not encrypted, so others could read it. Open this page over https://.');
  const me = await request('GET', '/v1/access/me').catch((error) => {
    // A stale session cookie must not prevent a new login.
    if ([401, 429].includes(error.status)) return {};
    throw error;
  });
  const isLoggedIn = Boolean(me.name);
  // A user who must add a second factor or note recovery codes stays here.
  if (isLoggedIn && next && !session.scope && !session.recovery_codes?.length) return location.replace(next);
  const passkeys = isLoggedIn ? (await request('GET', '/v1/access/me/passkeys')).passkeys : [];
  byId('who').textContent = me.name ?? '';
  byId('passkeys').replaceChildren(...passkeys.map(passkeyItem));
  byId('no-passkeys').hidden = passkeys.length > 0;
  byId('limited').hidden = !session.scope;
  byId('console').hidden = Boolean(session.scope);
  const codes = (session.recovery_codes ?? []).map((code) => Object.assign(document.createElement('li'), { textContent: code }));
  byId('recovery-codes').replaceChildren(...codes);
  byId('recovery').hidden = codes.length === 0;
  const viewChanged = byId('inside').hidden === isLoggedIn;
  byId('inside').hidden = !isLoggedIn;
  byId('outside').hidden = isLoggedIn;
  document.title = `${isLoggedIn ? 'Logged in' : 'Log in'} – Shanraq`;
  if (viewChanged) byId(isLoggedIn ? 'inside-title' : 'outside-title').focus();
}

on('by-passkey', 'click', async () => {
  const challenge = await request('POST', '/v1/access/login/passkey/begin', {});
  await render(await request('POST', '/v1/access/login/passkey', await runCeremony('get', challenge)));
});
on('by-password', 'submit', async ({ target, submitter }) => {
  const [name, password, code] = ['name', 'password', 'code'].map((field) => target.elements[field].value);
  const credentials = { name: name.trim(), password };
  if (code.trim()) credentials.code = code.trim();
  // The device token from an earlier login exempts this one from backoff caused by other clients' failed attempts.
  const deviceToken = localStorage.getItem(`device ${credentials.name}`);
  if (deviceToken) credentials.device = deviceToken;
  if (submitter?.value === 'key') {
    Object.assign(credentials, await runCeremony('get', await request('POST', '/v1/access/login/passkey/begin', { name: credentials.name })));
  }
  const session = await request('POST', '/v1/access/login', credentials);
  localStorage.setItem(`device ${credentials.name}`, session.device);
  target.reset();
  await render(session);
});
on('by-invitation', 'submit', async ({ target }) => {
  const key = target.elements.invitation.value.trim();
  const registration = await runCeremony('create', await request('GET', '/v1/access/me/passkeys/begin', undefined, key));
  const session = await request('POST', '/v1/access/me/passkeys', registration, key);
  target.reset();
  await render(session);
});
on('new-passkey', 'submit', async ({ target }) => {
  const registration = await runCeremony('create', await request('GET', '/v1/access/me/passkeys/begin'));
  const name = target.elements.device.value.trim();
  const session = await request('POST', '/v1/access/me/passkeys', { ...registration, name });
  target.reset();
  await render(session);
  byId('done').textContent = `${name} was added.`;
});
on('log-out', 'click', async () => {
  await request('POST', '/v1/access/me/logout');
  await render();
});
runAction(() => render());
