// Command chart draws the latencies that the TestClients tests have recorded with -latencies as an SVG image.
//
// Usage: chart TITLE=FILE...
package main

import (
	"encoding/csv"
	"errors"
	"fmt"
	"html"
	"math"
	"os"
	"strconv"
	"strings"
)

// These are the dimensions in pixels, and the range of the logarithmic axis in seconds.
const (
	width       = 860
	left        = 56
	plotWidth   = 784
	plotHeight  = 76
	panelHeight = 112
	minLatency  = 0.01
	maxLatency  = 30.0
)

// second summarizes the requests that were sent in one second.
type second struct {
	slowest    float64
	hasFailure bool
}

type panel struct {
	title   string
	seconds []second
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "chart:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) == 0 {
		return errors.New("usage: chart TITLE=FILE [TITLE=FILE]")
	}
	var panels []panel
	for _, arg := range args {
		title, file, _ := strings.Cut(arg, "=")
		seconds, err := readSeconds(file)
		if err != nil {
			return fmt.Errorf("read %q: %w", file, err)
		}
		panels = append(panels, panel{title: title, seconds: seconds})
	}
	_, err := os.Stdout.WriteString(drawChart(panels))
	return err
}

// readSeconds reads rows with the time of a request, its latency, whether it failed, and its client.
func readSeconds(file string) (seconds []second, err error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	reader := csv.NewReader(strings.NewReader(string(data)))
	reader.FieldsPerRecord = 4
	rows, err := reader.ReadAll()
	if err != nil {
		return nil, err
	}
	for _, row := range rows {
		sent, sentErr := strconv.ParseFloat(row[0], 64)
		latency, latencyErr := strconv.ParseFloat(row[1], 64)
		if err := errors.Join(sentErr, latencyErr); err != nil {
			return nil, err
		}
		for len(seconds) <= int(sent) {
			seconds = append(seconds, second{})
		}
		s := &seconds[int(sent)]
		s.slowest = max(s.slowest, latency)
		s.hasFailure = s.hasFailure || row[2] == "true"
	}
	return seconds, nil
}

func drawChart(panels []panel) string {
	duration := 0
	for _, p := range panels {
		duration = max(duration, len(p.seconds))
	}
	scale := plotWidth / float64(duration)
	bottom := len(panels) * panelHeight
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" font-family="sans-serif" font-size="12" fill="#24292f">`+"\n", width, bottom+44)
	b.WriteString(`<rect width="100%" height="100%" fill="#fff"/>` + "\n")
	for i, p := range panels {
		drawPanel(&b, p, (i+1)*panelHeight, scale)
	}
	for tick := 0; tick < duration; tick += 60 {
		fmt.Fprintf(&b, `<text x="%.0f" y="%d" text-anchor="middle">%d min</text>`+"\n", left+float64(tick)*scale, bottom+16, tick/60)
	}
	fmt.Fprintf(&b, `<text x="%d" y="%d">Slowest request of each second. <tspan fill="#cf222e">Red: a request failed.</tspan></text>`+"\n</svg>\n", left, bottom+36)
	return b.String()
}

func drawPanel(b *strings.Builder, p panel, baseline int, scale float64) {
	height := func(latency float64) float64 {
		return plotHeight * math.Log(min(max(latency, minLatency), maxLatency)/minLatency) / math.Log(maxLatency/minLatency)
	}
	fmt.Fprintf(b, `<text x="%d" y="%d" font-weight="bold">%s</text>`+"\n", left, baseline-plotHeight-8, html.EscapeString(p.title))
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
	fmt.Fprintf(b, `<g stroke-width="%.2f"><path stroke="#0969da" d="%s"/><path stroke="#cf222e" d="%s"/></g>`+"\n", scale, &succeeded, &failed)
}
