/** The strip under the diagram: the whole run to scale, with its faults and the part in view. */

import { formatDuration, formatTime } from './display.js'
import { Pen } from './pen.js'

/**
 * @param {HTMLCanvasElement} canvas
 * @param {import('./diagram.js').View} view
 */
export function drawOverview(canvas, { run, axis }) {
  const pen = new Pen(canvas)
  const endUs = axis.timeAt(axis.end)
  /** @type {(color: import('./pen.js').Color, fromUs: number, toUs: number, inset: number, alpha: number) => void} */
  const mark = (color, fromUs, toUs, inset, alpha) => {
    const scale = (pen.width - run.gutter - 2) / endUs
    const width = Math.max(2, (toUs - fromUs) * scale)
    pen.box(color, run.gutter + fromUs * scale, inset, width, pen.height - 2 * inset, alpha)
  }
  pen.text(
    'muted',
    `0–${endUs < 600e6 ? formatTime(endUs, 1) : formatDuration(endUs)}`,
    0,
    pen.height / 2,
  )
  mark('border', 0, endUs, 7, 1)
  for (const { type, fromUs, toUs } of run.trace.spans) {
    if (type === 'fault') mark('fault', fromUs, toUs, 7, 0.6)
  }
  mark('accent', axis.timeAt(axis.from), axis.timeAt(axis.to), 2, 0.3)
  if (run.violationUs !== undefined) mark('error', run.violationUs, run.violationUs, 0, 1)
}

/**
 * The share of the run that lies before a point of the strip.
 * @param {HTMLCanvasElement} canvas
 * @param {number} x
 * @param {number} gutter
 */
export const shareAt = (canvas, x, gutter) => (x - gutter) / (canvas.clientWidth - gutter)
