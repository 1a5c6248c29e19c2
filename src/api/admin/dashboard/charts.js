/** The throughput and latency charts. They share a cursor; each shows its values at the cursor, or else the latest ones. */

import {
  byId,
  element,
  formatDuration,
  formatNumber,
  formatTime,
  NO_VALUE,
  setText,
} from './display.js'

/**
 * @typedef {import('./metrics.js').Point} Point
 * @typedef {object} ChartSpec
 * @property {string} title
 * @property {(value: number) => string} format
 * @property {readonly { readonly label: string, readonly field: keyof Point }[]} series
 */

/** @type {readonly ChartSpec[]} */
const SPECS = [
  {
    title: 'Chainfire writes, cluster',
    format: formatNumber,
    series: [{ label: 'writes/s', field: 'writeRate' }],
  },
  {
    title: 'gRPC requests, this node',
    format: formatNumber,
    series: [{ label: 'requests/s', field: 'requestRate' }],
  },
  {
    title: 'Request latency, this node',
    format: formatDuration,
    series: [
      { label: 'p50', field: 'requestP50' },
      { label: 'p99', field: 'requestP99' },
    ],
  },
  {
    title: 'Disk write latency, this node',
    format: formatDuration,
    series: [
      { label: 'p50', field: 'diskP50' },
      { label: 'p99', field: 'diskP99' },
    ],
  },
]

const HEIGHT_PX = 140
const AXIS_FONT = '11px system-ui, sans-serif'
/** 1, 2 and 5 times a power of ten, from 1 µs up, so that axis labels need no rounding. */
const TICK_STEPS = Array.from({ length: 14 }, (_, power) => power - 6).flatMap((power) =>
  [1, 2, 5].map((step) => Number(`${step}e${power}`)),
)
/** Points that are further apart are not connected. */
const MAX_GAP_MS = 15_000
const MIN_SPAN_MS = 60_000
/** uPlot hides a cursor that is outside the plot. */
const NO_CURSOR = { left: -10, top: -10 }

export class Charts {
  /** Moves the cursor for keyboard and touch users. Its maximum stands for the latest point. */
  #slider = /** @type {HTMLInputElement} */ (byId('time-slider'))
  /** @type {readonly Point[]} */
  #points = []
  #charts

  constructor() {
    this.#charts = SPECS.map((spec) => new Chart(spec, (timeMs) => this.#showTime(timeMs)))
    byId('charts').append(...this.#charts.map((chart) => chart.element))
    this.#slider.addEventListener('input', () => {
      const age = Number(this.#slider.max) - this.#slider.valueAsNumber
      const point = age === 0 ? undefined : (this.#points.at(-1 - age) ?? this.#points[0])
      for (const chart of this.#charts) chart.moveCursor(point?.timeMs)
    })
  }

  /** @param {readonly Point[]} points */
  update(points) {
    this.#points = points
    for (const chart of this.#charts) chart.update(points)
  }

  /** @param {number | undefined} timeMs */
  #showTime(timeMs) {
    const text = timeMs === undefined ? 'over a 10 s window' : `at ${formatTime(timeMs)}`
    setText(byId('cursor-time'), text)
    this.#slider.setAttribute('aria-valuetext', text)
  }
}

class Chart {
  element
  #spec
  #plot
  /** The displayed value of each series. */
  #values

  /** @param {ChartSpec} spec @param {(timeMs: number | undefined) => void} onCursor */
  constructor(spec, onCursor) {
    this.#spec = spec
    this.#values = spec.series.map(() => element('b', {}, NO_VALUE))
    const labels = spec.series.map(({ label }) => element('span', {}, label))
    const entries = labels.map((label, index) =>
      element('div', {}, label, this.#values[index] ?? ''),
    )
    const legend = element('div', { class: 'legend' }, ...entries)
    const frame = element('div', { class: 'plot', role: 'img', 'aria-label': spec.title })
    this.element = element('figure', {}, element('h3', {}, spec.title), legend, frame)
    const showValues = (/** @type {uPlot} */ plot) => {
      const index = plot.cursor.idx ?? undefined
      this.#showValues(plot, index)
      onCursor(index === undefined ? undefined : plot.data[0][index])
    }
    const hooks = { setCursor: [showValues], setData: [showValues] }
    this.#plot = new globalThis.uPlot(
      { ...plotOptions(spec, frame, labels), hooks },
      undefined,
      frame,
    )
    new ResizeObserver(() => {
      if (frame.clientWidth > 0) this.#plot.setSize({ width: frame.clientWidth, height: HEIGHT_PX })
    }).observe(frame)
  }

  /** @param {readonly Point[]} points */
  update(points) {
    // A row without values breaks the lines.
    /** @type {(Partial<Point> & { timeMs: number })[]} */
    const rows = points.flatMap((point, index) => {
      const previousMs = points[index - 1]?.timeMs ?? point.timeMs
      return point.timeMs - previousMs > MAX_GAP_MS ? [{ timeMs: previousMs + 1 }, point] : [point]
    })
    const columns = this.#spec.series.map(({ field }) => rows.map((row) => row[field] ?? null))
    this.#plot.setData([rows.map(({ timeMs }) => timeMs), ...columns])
  }

  /** @param {number | undefined} timeMs undefined hides the cursor */
  moveCursor(timeMs) {
    if (timeMs === undefined) this.#plot.setCursor(NO_CURSOR)
    else this.#plot.setCursor({ left: this.#plot.valToPos(timeMs, 'x'), top: 0 })
  }

  /** @param {uPlot} plot @param {number | undefined} index */
  #showValues(plot, index) {
    for (const [series, node] of this.#values.entries()) {
      const column = plot.data[series + 1] ?? []
      const value = column[index ?? column.length - 1]
      setText(node, typeof value === 'number' ? this.#spec.format(value) : NO_VALUE)
    }
  }
}

/**
 * A canvas cannot use CSS variables, so colors are read from styled elements at each draw.
 * @param {ChartSpec} spec
 * @param {Element} frame the source of the axis colors
 * @param {readonly Element[]} labels the source of the series colors
 * @returns {uPlot.Options}
 */
function plotOptions({ format }, frame, labels) {
  const axis = {
    font: AXIS_FONT,
    stroke: () => getComputedStyle(frame).color,
    ticks: { show: false },
  }
  const grid = { width: 1, stroke: () => getComputedStyle(frame).borderColor }
  return {
    width: 300,
    height: HEIGHT_PX,
    padding: [8, 4, 0, 0],
    ms: 1,
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false }, sync: { key: 'dashboard' } },
    scales: {
      x: { range: (_plot, min, max) => [Math.min(min, max - MIN_SPAN_MS), max] },
      y: { range: (_plot, _min, max) => [0, max > 0 ? max * 1.15 : 1] },
    },
    axes: [
      {
        ...axis,
        size: 24,
        space: 80,
        grid: { show: false },
        values: (_plot, ticks) => ticks.map(formatTime),
      },
      {
        ...axis,
        size: 52,
        space: 22,
        incrs: TICK_STEPS,
        grid,
        values: (_plot, ticks) => ticks.map((tick) => (tick === 0 ? '0' : format(tick))),
      },
    ],
    series: [
      {},
      ...labels.map((label) => ({
        stroke: () => getComputedStyle(label, '::before').borderTopColor,
        width: 1.75,
        points: { show: false },
      })),
    ],
  }
}
