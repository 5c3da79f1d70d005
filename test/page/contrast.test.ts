/** All text on the page is legible: it has a contrast of at least 4.5 : 1, in light and dark mode. */

import type { Page } from 'playwright-core';
import t from 'tap';
import { headline } from '../fixtures/page/browser.js';
import { clusterOf, openLivePage, someNode, someService } from '../fixtures/page/live-page.js';

/** Returns the texts with too little contrast (WCAG 2.2, 1.4.3), and the number of those that were checked. */
const measure = `(() => {
  const parse = (color) => {
    const [r = 0, g = 0, b = 0, a = 1] = (color.match(/[\\d.]+/g) ?? []).map(Number);
    return { r, g, b, a };
  };
  const over = (top, below) => {
    const mix = (name) => top[name] * top.a + below[name] * (1 - top.a);
    return { r: mix('r'), g: mix('g'), b: mix('b'), a: 1 };
  };
  const luminance = ({ r, g, b }) => {
    const [x, y, z] = [r, g, b].map((part) => {
      const value = part / 255;
      return value <= 0.04045 ? value / 12.92 : ((value + 0.055) / 1.055) ** 2.4;
    });
    return 0.2126 * x + 0.7152 * y + 0.0722 * z;
  };
  const backOf = (element) => {
    const layers = [];
    for (let each = element; each; each = each.parentElement) layers.push(parse(getComputedStyle(each).backgroundColor));
    return layers.reverse().reduce((below, top) => over(top, below), { r: 255, g: 255, b: 255, a: 1 });
  };
  const opacityOf = (element) => {
    let opacity = 1;
    for (let each = element; each; each = each.parentElement) opacity *= Number(getComputedStyle(each).opacity);
    return opacity;
  };
  const weak = [];
  let checked = 0;
  const check = (element, color, text) => {
    const back = backOf(element);
    const ink = parse(color);
    const seen = over({ ...ink, a: ink.a * opacityOf(element) }, back);
    const [light, dark] = [luminance(seen), luminance(back)].sort((a, b) => b - a);
    const contrast = (light + 0.05) / (dark + 0.05);
    checked++;
    if (contrast < 4.5) weak.push(text.trim().slice(0, 40) + ': ' + contrast.toFixed(2));
  };
  for (const element of document.querySelectorAll('body *')) {
    if (!element.checkVisibility() || element.closest('script, style')) continue;
    const style = getComputedStyle(element);
    if (element.placeholder) check(element, getComputedStyle(element, '::placeholder').color, element.placeholder);
    if (element.value) check(element, style.color, element.value);
    const text = [...element.childNodes].filter(({ nodeType }) => nodeType === 3).map(({ data }) => data).join('');
    if (text.trim() !== '') check(element, element.closest('svg') ? style.fill : style.color, text);
  }
  return { weak, checked };
})()`;

const reason = 'no other node can run it';
const nodes = [
  someNode(1),
  someNode(2, { state: 'maintenance', maintenance: true, staying: [{ sid: 'ocf:app2', reason }] }),
  someNode(3, { state: 'unknown', lrm: 'unknown', takeoverInMs: 40_000 }),
  someNode(4, { state: 'fenced', services: 0 }),
];
const services = [
  ...Array.from({ length: 14 }, (_, i) => someService(`ocf:app${i}`, `node${(i % 3) + 1}`)),
  someService('ocf:mail', 'node1', { state: 'error', detail: 'stop failed' }),
  someService('ocf:move', 'node1', { state: 'migrate', target: 'node2' }),
  someService('ocf:off', null, { state: 'stopped', requested: 'stopped' }),
  someService('ocf:wait', null, { state: 'request_start', detail: 'waiting: no node has room' }),
];
const warnings = (['problem', 'warning', 'note'] as const).map(
  (level) => ({ code: 'store-failed', subjects: [], about: 'store', level, text: level }) as const,
);

t.test('every text has enough contrast', async (t) => {
  const report = { ...clusterOf(nodes, services), warnings };
  const { page, endAgent } = await openLivePage(t, report, { isIsolated: true });
  await headline(page, /./);
  const check = async (what: string, least: number): Promise<void> => {
    for (const colorScheme of ['light', 'dark'] as const) {
      await page.emulateMedia({ colorScheme, reducedMotion: 'reduce' });
      const { weak, checked } = await page.evaluate<{ weak: string[]; checked: number }>(measure);
      t.same(weak, [], `${what}, ${colorScheme}`);
      t.ok(checked > least, `${checked} texts`);
    }
  };
  await openAll(page);
  await check('the cluster', 150);
  for (const sid of ['ocf:mail error', 'ocf:app0']) {
    await page.getByRole('button', { name: sid, exact: true }).first().click();
    await page.getByText('Node by node').waitFor();
    await openAll(page);
    await check(sid, 150);
  }
  await page.getByRole('button', { name: 'Remove', exact: true }).click();
  await page.getByRole('dialog').waitFor();
  await check('a question', 150);
  await page.keyboard.press('Escape');
  await page.getByRole('button', { name: /^node2/ }).click();
  await endAgent();
  await headline(page, /^No answer/);
  await check('an old state', 100);
});

function openAll(page: Page): Promise<void> {
  return page.evaluate("for (const each of document.querySelectorAll('details')) each.open = true;");
}
