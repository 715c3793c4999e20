// The list with five hundred instances. They are not made: the browser's requests for them are answered here, with
// states that change each time, so that there is something to draw anew.
'use strict';

const assert = require('node:assert/strict');
const { appendFileSync } = require('node:fs');
const { after, before, test } = require('node:test');
const { setTimeout: sleep } = require('node:timers/promises');
const { ORIGIN, isSound, nothingWentWrong, picture, signIn, start, stop, visit } = require('./browser.js');

const MANY = 500;
/** Seconds of looking on, and what scripts may take of each, in milliseconds. */
const SECONDS = 6;
const BUDGET = 100;
/** Milliseconds for a change of page, at the 95th percentile, and bytes over the wire for the first one. */
const PAGE_CHANGE = 100;
const FIRST_PAGE = 350_000;
const STATUSES = ['running', 'running', 'running', 'creating', 'resizing', 'upgrading', 'abnormal'];

let asked = 0;

function instance(number) {
  const InstanceId = `etcd-${String(number).padStart(8, '0')}`;
  const Version = 'v3.5.30';
  const member = (ordinal) => ({ Name: `${InstanceId}-etcd-${ordinal}`, Version, Zone: `ap-guangzhou-${ordinal + 1}`, Status: 'Running' });
  return {
    InstanceId,
    Name: `service-${number}`,
    Description: '',
    VpcId: `vpc-${String(number % 7).padStart(8, '0')}`,
    Version,
    Status: STATUSES[(number + asked) % STATUSES.length],
    Members: [0, 1, 2].map(member),
    Endpoint: `https://127.${number % 250}.0.1:2379`,
    DeletionProtection: false,
  };
}

/** Every tenth is not well. */
function summary(number) {
  const { InstanceId } = instance(number);
  const well = { InstanceId, Healthy: true, LastBackupAt: '2026-01-01T00:00:00Z', DatabaseSize: 20480 * number };
  const trouble = { Severity: 'warning', Trouble: '1 of 3 members is down', Reason: 'member 2 is not running', NextCommand: `cetcd logs ${InstanceId}` };
  return number % 10 ? well : { ...well, ...trouble, Healthy: false };
}

async function answer(route) {
  const request = route.request();
  const action = request.headers()['x-tc-action'];
  if (!['DescribeEtcdInstances', 'DescribeEtcdHealthSummary'].includes(action)) return route.fallback();
  const { Offset = 0, Limit = 20, InstanceIds } = request.postDataJSON();
  const numbers = InstanceIds?.map((id) => Number(id.slice(5))) ?? [...Array(MANY).keys()];
  if (action === 'DescribeEtcdHealthSummary') return route.fulfill({ json: { Response: { Instances: numbers.map(summary), RequestId: '0' } } });
  if (Offset === 0) asked += 1;
  const Etcds = numbers.slice(Offset, Offset + Limit).map(instance);
  return route.fulfill({ json: { Response: { Etcds, TotalCount: numbers.length, RequestId: '0' } } });
}

before(start);
after(stop);

test('five hundred instances are listed, found and turned over while scripts rest', async () => {
  const page = await visit();
  await page.route(`${ORIGIN}/`, answer);
  await signIn(page, '/instances');
  await page.getByRole('link', { name: 'service-0', exact: true }).waitFor();
  await page.getByText(`${MANY} of`).waitFor();
  const rows = await page.locator('tbody tr').count();
  assert.ok(rows <= 100, `${rows} rows are drawn at once`);
  await isSound(page, 'the long list');
  await picture(page, 'list-500');

  const session = await page.context().newCDPSession(page);
  await session.send('Performance.enable');
  const scripting = async () => {
    const { metrics } = await session.send('Performance.getMetrics');
    return metrics.find((metric) => metric.name === 'ScriptDuration').value * 1000;
  };
  const [before, asked_before] = [await scripting(), asked];
  for (let second = 0; second < SECONDS; second++) {
    // As if one came back to the tab: everything is asked again, more often than the page does by itself.
    if (second % 2 === 0) await page.evaluate(() => document.dispatchEvent(new Event('visibilitychange', { bubbles: true })));
    await sleep(1000);
  }
  const each = (await scripting() - before) / SECONDS;
  console.log(`scripting: ${each.toFixed(1)} ms a second with ${MANY} instances, asked for ${asked - asked_before} times`);
  assert.ok(asked - asked_before >= 2, `asked for ${asked - asked_before} times`);
  assert.ok(each < BUDGET, `${each} ms of scripting a second`);

  await page.getByRole('button', { name: 'Next' }).click();
  await page.getByText('2 / 20').waitFor();
  await page.getByRole('searchbox').fill('service-499');
  await page.getByRole('link', { name: 'service-499' }).waitFor();
  assert.equal(await page.locator('tbody tr').count(), 1);
  nothingWentWrong();
  await page.context().close();
});

test('an instance is not shown as healthy once the service stops answering', async () => {
  const page = await visit();
  let isDown = false;
  const unavailable = { Response: { Error: { Code: 'ServiceUnavailable', Message: 'The metadata store does not answer.' }, RequestId: '0' } };
  await page.route(`${ORIGIN}/`, (route) => (isDown ? route.fulfill({ json: unavailable }) : answer(route)));
  await signIn(page, '/instances');
  const troubles = page.locator('[data-trouble]');
  await troubles.first().waitFor();
  isDown = true;
  await page.evaluate(() => document.dispatchEvent(new Event('visibilitychange', { bubbles: true })));
  await page.getByText('The metadata store does not answer.').waitFor();
  await troubles.first().waitFor({ state: 'detached' });
  const unknown = page.locator('tbody tr').filter({ has: page.locator('span.quiet', { hasText: '–' }) });
  assert.equal(await unknown.count(), await page.locator('tbody tr').count());
  await page.context().close();
});

test('the first page is small', async () => {
  const page = await visit();
  await signIn(page, '/instances');
  await page.getByRole('heading', { name: 'No instances yet' }).waitFor();
  await page.waitForFunction(() => performance.getEntriesByType('resource').some(({ name }) => name.endsWith('schema.json')));
  const bytes = await page.evaluate(() => performance.getEntries().reduce((sum, entry) => sum + (entry.transferSize ?? 0), 0));
  console.log(`first page: ${bytes} bytes`);
  assert.ok(bytes <= FIRST_PAGE, `${bytes} bytes`);
  await page.context().close();
});

/** In the page: milliseconds from a click until the frame is drawn in which `shown` has another text. */
async function timeOfClick([control, shown]) {
  const text = () => document.querySelector(shown)?.textContent;
  const [before, begun] = [text(), performance.now()];
  document.querySelector(control).click();
  do await new Promise(requestAnimationFrame);
  while (!text() || text() === before);
  await new Promise((drawn) => setTimeout(drawn));
  return performance.now() - begun;
}

test('pages change without errors among five hundred instances', { skip: !process.env.CETCD_TEST_LONG }, async () => {
  const page = await visit();
  await page.route(`${ORIGIN}/`, answer);
  await signIn(page, '/instances');
  await page.locator('[data-trouble]').first().waitFor();
  const changes = {
    'the next rows': ['.pages > :last-child', 'tbody th'],
    'the rows before': ['.pages > :first-child', 'tbody th'],
    'into an instance': ['tbody th a', 'h1'],
    'back to the list': ['.crumbs a', 'h1'],
  };
  const times = Object.fromEntries(Object.keys(changes).map((name) => [name, []]));
  for (let round = 0; round < 25; round++) {
    for (const [name, change] of Object.entries(changes)) {
      times[name].push(await page.evaluate(timeOfClick, change));
      await sleep(300); // a person's pace
    }
  }
  const p95 = (all) => Math.round(all.toSorted((a, b) => a - b)[Math.ceil(0.95 * all.length) - 1]);
  const whole = p95(Object.values(times).flat());
  console.log(`p95 of a page change: ${whole} ms; ${Object.entries(times).map(([name, all]) => `${name} ${p95(all)}`).join(', ')}`);
  // `make recovery` checks the limit, as for `target` in support/figures.py.
  const figure = { what: 'a page change in the console, 95th percentile', seconds: whole / 1000, limit: PAGE_CHANGE / 1000 };
  if (process.env.CETCD_TEST_FIGURES) appendFileSync(process.env.CETCD_TEST_FIGURES, `${JSON.stringify(figure)}\n`);
  nothingWentWrong();
});
