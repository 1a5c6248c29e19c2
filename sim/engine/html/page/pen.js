/** Draws on a canvas in CSS pixels, with the colors of the style sheet. */

const COLORS = /** @type {const} */ ([
  'background',
  'stripe',
  'text',
  'muted',
  'faint',
  'border',
  'accent',
  'ok',
  'warning',
  'fault',
  'error',
])

/** @typedef {(typeof COLORS)[number]} Color */
/** @typedef {{ weight?: number, size?: number, align?: CanvasTextAlign, maxWidth?: number, halo?: boolean }} TextStyle */

export class Pen {
  /** @type {Record<string, string>} */
  #colors = {}
  #family

  /**
   * Clears the canvas.
   * @param {HTMLCanvasElement} canvas
   */
  constructor(canvas) {
    this.width = canvas.clientWidth
    this.height = canvas.clientHeight
    canvas.width = this.width * devicePixelRatio
    canvas.height = this.height * devicePixelRatio
    this.context = /** @type {CanvasRenderingContext2D} */ (canvas.getContext('2d'))
    this.context.scale(devicePixelRatio, devicePixelRatio)
    this.context.textBaseline = 'middle'
    this.context.lineJoin = 'round'
    for (const name of COLORS) {
      // Only a computed property resolves `light-dark()`.
      canvas.style.color = `var(--${name})`
      this.#colors[name] = getComputedStyle(canvas).color
    }
    this.#family = getComputedStyle(canvas).fontFamily
  }

  /** @type {(color: Color, x: number, y: number, width: number, height: number, alpha?: number) => void} */
  box(color, x, y, width, height, alpha = 1) {
    this.#use(color, alpha)
    this.context.fillRect(x, y, width, height)
  }

  /** @type {(color: Color, x: number, y: number, radius: number) => void} */
  dot(color, x, y, radius) {
    this.#use(color)
    this.context.beginPath()
    this.context.arc(x, y, radius, 0, 2 * Math.PI)
    this.context.fill()
  }

  /**
   * Ends `gap` pixels before its target.
   * @type {(color: Color, width: number, from: number[], to: number[], gap: number) => void}
   */
  arrow(color, width, [x0, y0], [x1, y1], gap) {
    const { context } = this
    const angle = Math.atan2(y1 - y0, x1 - x0)
    /** @type {(distance: number, turn?: number) => [number, number]} */
    const back = (distance, turn = 0) => [
      x1 - gap * Math.cos(angle) - distance * Math.cos(angle + turn),
      y1 - gap * Math.sin(angle) - distance * Math.sin(angle + turn),
    ]
    const head = 3 + 3 * width
    this.#use(color)
    context.lineWidth = width
    context.beginPath()
    context.moveTo(x0, y0)
    context.lineTo(...back(head / 2))
    context.stroke()
    context.beginPath()
    context.moveTo(...back(0))
    context.lineTo(...back(head, 0.4))
    context.lineTo(...back(head, -0.4))
    context.fill()
  }

  /** @type {(text: string, style?: TextStyle) => number} */
  measure(text, { weight = 400, size = 11 } = {}) {
    this.context.font = `${weight} ${size}px ${this.#family}`
    return this.context.measureText(text).width
  }

  /**
   * Shortens the text to `maxWidth`, and draws nothing if too little of it is left.
   * @type {(color: Color, text: string, x: number, y: number, style?: TextStyle) => void}
   */
  text(color, text, x, y, style = {}) {
    const { maxWidth = Number.POSITIVE_INFINITY, align = 'left' } = style
    const width = this.measure(text, style)
    const kept = Math.floor((text.length * maxWidth) / width) - 2
    if (width > maxWidth && kept < 4) return
    const shown = width > maxWidth ? `${text.slice(0, kept)}…` : text
    this.context.textAlign = align
    if (style.halo) {
      this.#use('background', 0.85)
      this.context.lineWidth = 4
      this.context.strokeText(shown, x, y)
    }
    this.#use(color)
    this.context.fillText(shown, x, y)
  }

  /** @type {(color: Color, alpha?: number) => void} */
  #use(color, alpha = 1) {
    this.context.fillStyle = this.#colors[color]
    this.context.strokeStyle = this.#colors[color]
    this.context.globalAlpha = alpha
  }
}
