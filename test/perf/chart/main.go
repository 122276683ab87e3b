// Command chart draws what the TestClients tests have recorded with -latencies as an SVG image.
//
// Usage: chart TITLE PANEL=FILE...
//
// Each FILE holds the requests of one test. The restarts of the API servers are read from the file beside it that ends in
// .restarts.csv.
package main

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
)

// second summarizes the requests that were sent in one second.
type second struct {
	slowest    float64
	hasFailure bool
}

// restart is a period, in seconds, in which the API server of a node was not ready.
type restart struct {
	from, to float64
	node     string
}

type panel struct {
	title    string
	seconds  []second
	restarts []restart
}

func main() {
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "chart:", err)
		os.Exit(1)
	}
}

func run(args []string, out io.Writer) error {
	if len(args) < 2 {
		return errors.New("usage: chart TITLE PANEL=FILE [PANEL=FILE]")
	}
	var panels []panel
	for _, arg := range args[1:] {
		title, file, _ := strings.Cut(arg, "=")
		seconds, err := readSeconds(file)
		if err != nil {
			return err
		}
		restarts, err := readRestarts(strings.TrimSuffix(file, ".csv") + ".restarts.csv")
		if err != nil {
			return err
		}
		panels = append(panels, panel{title: title, seconds: seconds, restarts: restarts})
	}
	_, err := io.WriteString(out, drawChart(args[0], panels))
	return err
}

// readSeconds reads rows with the time of a request, its latency, whether it failed, and its client.
func readSeconds(file string) (seconds []second, err error) {
	err = readRows(file, 4, func(sent, latency float64, isFailed string) {
		for len(seconds) <= int(sent) {
			seconds = append(seconds, second{})
		}
		s := &seconds[int(sent)]
		s.slowest = max(s.slowest, latency)
		s.hasFailure = s.hasFailure || isFailed == "true"
	})
	return seconds, err
}

// readRestarts reads rows with the start, the end and the node of a restart.
func readRestarts(file string) (restarts []restart, err error) {
	err = readRows(file, 3, func(from, to float64, node string) {
		restarts = append(restarts, restart{from: from, to: to, node: node})
	})
	return restarts, err
}

// readRows calls add with the first three fields of each row of a CSV file. The first two must be numbers.
func readRows(file string, fields int, add func(first, second float64, third string)) error {
	data, err := os.ReadFile(file) //nolint:gosec // The user names the file.
	if err != nil {
		return err
	}
	reader := csv.NewReader(strings.NewReader(string(data)))
	reader.FieldsPerRecord = fields
	rows, err := reader.ReadAll()
	if err != nil {
		return fmt.Errorf("read %q: %w", file, err)
	}
	for i, row := range rows {
		first, firstErr := strconv.ParseFloat(row[0], 64)
		second, secondErr := strconv.ParseFloat(row[1], 64)
		if err := errors.Join(firstErr, secondErr); err != nil {
			return fmt.Errorf("read %q, line %d: %w", file, i+1, err)
		}
		add(first, second, row[2])
	}
	return nil
}
