/** Draws line charts as one SVG image that is legible on light and dark backgrounds. */

export interface LineChart {
  readonly title: string
  /** The charts share a legend, in which a name has one color. */
  readonly lines: readonly {
    readonly name: string
    readonly points: readonly { readonly x: number; readonly y: number }[]
  }[]
}

export interface Figure {
  readonly title: string
  readonly xUnit: string
  /** Otherwise the x axes are linear, and start at 0 as the y axes do. */
  readonly isLogarithmic: boolean
}

const COLUMNS = 3
const WIDTH = 300
const HEIGHT = 220
const PLOT = { left: 52, right: 280, top: 36, bottom: 180 }
const LEGEND = { height: 24, spacing: 90 }
const TICKS = 4
const COLORS = ['#d9822b', '#2f6fde', '#2a9d5c', '#b0409c', '#7a7a7a', '#d64545', '#1aa3b0']

export function lineCharts(charts: readonly LineChart[], figure: Figure): string {
  const width = WIDTH * Math.min(COLUMNS, charts.length)
  const height = LEGEND.height + HEIGHT * Math.ceil(charts.length / COLUMNS)
  const names = [...new Set(charts.flatMap(({ lines }) => lines.map(({ name }) => name)))]
  const legend = names.map(
    (name, i) =>
      `<text x="${PLOT.left + i * LEGEND.spacing}" y="16" font-size="13" fill="${colorOf(i)}">● ${name}</text>`,
  )
  const panels = charts.map((chart, i) => {
    const [x, y] = [WIDTH * (i % COLUMNS), LEGEND.height + HEIGHT * Math.floor(i / COLUMNS)]
    return `<g transform="translate(${x} ${y})">\n${panel(chart, figure, names)}\n</g>`
  })
  return `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" font-family="sans-serif" font-size="11" fill="#888">
<title>${figure.title}</title>
${[...legend, ...panels].join('\n')}
</svg>
`
}

function panel(
  { title, lines }: LineChart,
  { xUnit, isLogarithmic }: Figure,
  names: string[],
): string {
  const all = lines.flatMap(({ points }) => points)
  const given = all.map(({ x }) => x)
  const xs = isLogarithmic ? [...new Set(given)] : ticksFor(given)
  const [xMin, xMax] = [Math.min(...xs), Math.max(...xs)]
  const ys = ticksFor(all.map(({ y }) => y))
  const atX = (x: number): string => {
    const share = isLogarithmic ? Math.log(x / xMin) / Math.log(xMax / xMin) || 0 : x / xMax
    return (PLOT.left + (PLOT.right - PLOT.left) * share).toFixed(1)
  }
  const atY = (y: number): string =>
    (PLOT.bottom - ((PLOT.bottom - PLOT.top) * y) / Math.max(...ys)).toFixed(1)
  const label = (x: number | string, y: number | string, anchor: string, text: string): string =>
    `<text x="${x}" y="${y}" dy="4" text-anchor="${anchor}">${text}</text>`
  return [
    `<text x="${PLOT.left}" y="22" font-size="13">${title}</text>`,
    ...ys.flatMap((y) => [
      `<path d="M${PLOT.left} ${atY(y)}H${PLOT.right}" stroke="#999" stroke-opacity=".3"/>`,
      label(PLOT.left - 6, atY(y), 'end', compact(y)),
    ]),
    ...xs.map((x) => label(atX(x), PLOT.bottom + 12, 'middle', compact(x))),
    label((PLOT.left + PLOT.right) / 2, PLOT.bottom + 27, 'middle', xUnit),
    ...lines.map(({ name, points }) => {
      const path = points.map(({ x, y }) => `${atX(x)},${atY(y)}`).join(' ')
      return `<polyline points="${path}" fill="none" stroke="${colorOf(names.indexOf(name))}" stroke-width="2"/>`
    }),
  ].join('\n')
}

const colorOf = (line: number) => COLORS[line % COLORS.length]

const compact = (value: number): string =>
  value.toLocaleString('en-US', { notation: 'compact', maximumSignificantDigits: 3 })

/** From 0 to at least the largest value. */
function ticksFor(values: readonly number[]): number[] {
  const step = roundUp(Math.max(...values) / TICKS)
  return Array.from({ length: TICKS + 1 }, (_, i) => i * step)
}

/** Rounds up to a step that gives round labels. */
function roundUp(value: number): number {
  const power = 10 ** Math.floor(Math.log10(Math.max(value, 1e-9)))
  return power * ([1, 1.5, 2, 2.5, 4, 5].find((step) => step * power >= value) ?? 10)
}
