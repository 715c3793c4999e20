// Returns from a mock identity provider, which signs everybody in at once.

const assert = require('node:assert/strict');
const { after, before, test } = require('node:test');
const { ORIGIN, start, stop, visit } = require('./browser.js');

before(start);
after(stop);

const signIn = (page) => page.getByRole('button', { name: 'Sign in with Company' }).click();

/** Starts a sign-in and stops at the provider. Returns the URL to which the provider would send the browser. */
async function begin(page) {
  await page.route(/\/authorize\?/, (route) => route.fulfill({ contentType: 'text/plain', body: 'provider' }));
  await page.goto(`${ORIGIN}/instances`);
  await signIn(page);
  await page.waitForURL(/\/authorize\?/);
  const response = await fetch(page.url(), { redirect: 'manual' });
  return new URL(response.headers.get('location'));
}

test('a return works once, and only in the browser that started it', async () => {
  const own = await visit();
  const other = await visit();
  const back = await begin(own);

  await begin(other);
  await other.goto(back.href);
  await other.getByRole('alert').getByText('started in another tab').waitFor();

  // The provider accepts one attempt for a code, so the foreign state was refused before any exchange.
  await own.goto(back.href);
  await own.getByRole('heading', { name: 'Choose a role' }).waitFor();

  const replayed = await begin(other);
  replayed.searchParams.set('code', back.searchParams.get('code'));
  await other.goto(replayed.href);
  await other.getByRole('alert').getByText('invalid_grant').waitFor();
});

test('only the choice of another account makes the provider ask', async () => {
  const page = await visit();
  const prompt = () => new URL(page.url()).searchParams.get('prompt');
  await begin(page);
  assert.equal(prompt(), null);

  await page.goto(`${ORIGIN}/instances`);
  await page.getByRole('button', { name: 'Use another Company account' }).click();
  await page.waitForURL(/\/authorize\?/);
  assert.equal(prompt(), 'login');
});

test('a name with markup stays text', async () => {
  const page = await visit();
  const name = page.getByText(process.env.CETCD_TEST_NAME).first();
  await page.goto(`${ORIGIN}/instances`);
  await signIn(page);
  await name.waitFor();

  await page.locator('.role-choice', { hasText: 'admins' }).click();
  await page.getByRole('heading', { name: 'Instances', exact: true }).waitFor();
  await name.waitFor();
  assert.equal(await page.locator('#injected').count(), 0);
});
