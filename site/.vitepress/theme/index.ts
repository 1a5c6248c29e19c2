/** VitePress's default theme, with a component that draws Mermaid diagrams. */

import { type Theme, useData } from 'vitepress'
import DefaultTheme from 'vitepress/theme'
import { defineComponent, h, onMounted, ref, watch } from 'vue'
import './style.css'

let drawings = 0

const Diagram = defineComponent({
  props: { source: { type: String, required: true } },
  setup(props) {
    const { isDark } = useData()
    const svg = ref('')
    async function draw(): Promise<void> {
      // Mermaid measures text, so it can run only in the browser.
      const { default: mermaid } = await import('mermaid')
      mermaid.initialize({ startOnLoad: false, theme: isDark.value ? 'dark' : 'neutral' })
      svg.value = (
        await mermaid.render(`diagram-${drawings++}`, decodeURIComponent(props.source))
      ).svg
    }
    onMounted(() => watch(isDark, draw, { immediate: true }))
    return () => {
      const width = /viewBox="\S+ \S+ (\S+)/.exec(svg.value)?.[1] ?? 0
      return h('div', { class: 'diagram', style: `--width: ${width}px`, innerHTML: svg.value })
    }
  },
})

export default {
  extends: DefaultTheme,
  enhanceApp: ({ app }) => void app.component('Diagram', Diagram),
} satisfies Theme
