package main

import (
	"fmt"
	"html"
	"math"
	"strings"
)

// These are the dimensions in pixels, and the range of the logarithmic axis in seconds.
const (
	width        = 860
	left         = 76
	plotWidth    = 764
	plotHeight   = 76
	panelHeight  = 108
	headerHeight = 48
	footerHeight = 44
	minLatency   = 0.01
	maxLatency   = 30.0
)

const (
	successColor = "#0969da"
	failureColor = "#cf222e"
	restartColor = "#fae17d"
)

func drawChart(title string, panels []panel) string {
	duration := 0
	for _, p := range panels {
		duration = max(duration, len(p.seconds))
	}
	scale := plotWidth / float64(duration)
	bottom := headerHeight + len(panels)*panelHeight
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" font-family="sans-serif" font-size="12" fill="#24292f">`+"\n", width, bottom+footerHeight)
	b.WriteString(`<rect width="100%" height="100%" fill="#fff"/>` + "\n")
	fmt.Fprintf(&b, `<text x="%d" y="22" font-size="16" font-weight="bold">%s</text>`+"\n", left, html.EscapeString(title))
	drawLegend(&b)
	for i, p := range panels {
		drawPanel(&b, p, headerHeight+(i+1)*panelHeight, scale)
	}
	for tick := 0; tick < duration; tick += 60 {
		x := left + float64(tick)*scale
		fmt.Fprintf(&b, `<path d="M%.0f %dv4" stroke="#24292f"/><text x="%.0f" y="%d" text-anchor="middle">%d</text>`+"\n", x, bottom, x, bottom+17, tick/60)
	}
	fmt.Fprintf(&b, `<text x="%d" y="%d" text-anchor="middle">Minutes since the start</text>`+"\n", left+plotWidth/2, bottom+35)
	fmt.Fprintf(&b, `<text transform="translate(22 %d) rotate(-90)" text-anchor="middle">Slowest request of each second (log scale)</text>`+"\n</svg>\n", (headerHeight+bottom)/2)
	return b.String()
}

func drawLegend(b *strings.Builder) {
	const entryWidth = 180
	for i, entry := range []struct{ color, text string }{
		{successColor, "All requests succeeded"},
		{failureColor, "A request failed"},
		{restartColor, "This node's API server restarts"},
	} {
		x := left + i*entryWidth
		fmt.Fprintf(b, `<rect x="%d" y="33" width="10" height="10" fill="%s"/><text x="%d" y="42">%s</text>`+"\n", x, entry.color, x+15, entry.text)
	}
}

func drawPanel(b *strings.Builder, p panel, baseline int, scale float64) {
	height := func(latency float64) float64 {
		return plotHeight * math.Log(min(max(latency, minLatency), maxLatency)/minLatency) / math.Log(maxLatency/minLatency)
	}
	top := baseline - plotHeight
	fmt.Fprintf(b, `<text x="%d" y="%d" font-weight="bold">%s</text>`+"\n", left, top-7, html.EscapeString(p.title))
	for _, r := range p.restarts {
		fmt.Fprintf(b, `<rect x="%.1f" y="%d" width="%.1f" height="%d" fill="%s"/>`+"\n", left+r.from*scale, top, (r.to-r.from)*scale, plotHeight, restartColor)
	}
	for _, latency := range []float64{0.1, 1, 10} {
		y := float64(baseline) - height(latency)
		fmt.Fprintf(b, `<path d="M%d %.0fh%d" stroke="#d0d7de"/><text x="%d" y="%.0f" text-anchor="end">%g s</text>`+"\n", left, y, plotWidth, left-6, y+4, latency)
	}
	var succeeded, failed strings.Builder
	for i, s := range p.seconds {
		bars := &succeeded
		if s.hasFailure {
			bars = &failed
		}
		fmt.Fprintf(bars, "M%.1f %dv-%.0f", left+(float64(i)+0.5)*scale, baseline, height(s.slowest))
	}
	fmt.Fprintf(b, `<g stroke-width="%.2f"><path stroke="%s" d="%s"/><path stroke="%s" d="%s"/></g>`+"\n", scale, successColor, &succeeded, failureColor, &failed)
	for _, r := range p.restarts {
		fmt.Fprintf(b, `<text x="%.0f" y="%d" font-size="11" text-anchor="middle">%s</text>`+"\n", left+(r.from+r.to)/2*scale, top+9, html.EscapeString(r.node))
	}
}
