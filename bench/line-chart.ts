/** Renders an SVG line chart that is legible on light and dark backgrounds. */

export interface Line {
  readonly name: string
  readonly points: readonly { readonly x: number; readonly y: number }[]
}

export interface LineChart {
  readonly title: string
  readonly xUnit: string
  readonly yUnit: string
  readonly lines: readonly Line[]
}

const WIDTH = 760
const HEIGHT = 320
const PLOT = { left: 60, right: 700, top: 44, bottom: 276 }
const TICKS = 5
const COLORS = ['#2f6fde', '#d9822b', '#2a9d5c', '#b0409c', '#7a7a7a']

export function lineChart({ title, xUnit, yUnit, lines }: LineChart): string {
  const points = lines.flatMap((line) => line.points)
  const xMax = roundUp(Math.max(...points.map(({ x }) => x)))
  const yMax = roundUp(Math.max(...points.map(({ y }) => y)))
  const atX = (x: number): string => (PLOT.left + ((PLOT.right - PLOT.left) * x) / xMax).toFixed(1)
  const atY = (y: number): string =>
    (PLOT.bottom - ((PLOT.bottom - PLOT.top) * y) / yMax).toFixed(1)
  const grid = Array.from({ length: TICKS + 1 }, (_, i) => {
    const [x, y] = [(xMax * i) / TICKS, (yMax * i) / TICKS]
    return `<path d="M${PLOT.left} ${atY(y)}H${PLOT.right}" stroke="#999" stroke-opacity=".3"/>
<text x="${PLOT.left - 6}" y="${atY(y)}" text-anchor="end" dy="4">${format(y)}</text>
<text x="${atX(x)}" y="${PLOT.bottom + 18}" text-anchor="middle">${format(x)}</text>`
  })
  const polylines = lines.map(({ name, points }, i) => {
    const color = COLORS[i % COLORS.length]
    const path = points.map(({ x, y }) => `${atX(x)},${atY(y)}`).join(' ')
    const x = PLOT.left + i * 120
    return `<polyline points="${path}" fill="none" stroke="${color}" stroke-width="2"/>
<text x="${x}" y="${HEIGHT - 6}" fill="${color}">${name}</text>`
  })
  return `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${HEIGHT}" font-family="sans-serif" font-size="12" fill="#888">
<title>${title}</title>
<text x="${PLOT.left}" y="20" font-size="14">${title}</text>
<text x="${PLOT.left - 6}" y="${PLOT.top - 12}" text-anchor="end">${yUnit}</text>
<text x="${PLOT.right + 8}" y="${PLOT.bottom + 18}">${xUnit}</text>
${[...grid, ...polylines].join('\n')}
</svg>
`
}

const format = (value: number): string => String(Number(value.toPrecision(3)))

/** Rounds up to a value that gives round tick labels. */
function roundUp(value: number): number {
  const power = 10 ** Math.floor(Math.log10(Math.max(value, 1e-9)))
  return power * ([1, 1.5, 2, 2.5, 3, 4, 5, 7.5, 10].find((step) => step * power >= value) ?? 10)
}
