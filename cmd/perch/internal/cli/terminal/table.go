package terminal

import (
	"strings"
	"unicode/utf8"
)

// PrintTable prints rows as a table whose first row is the header. If the table is wider than width, it drops
// optionalColumns in order until the table fits. It calls colorize on each row except the header.
func (w *Writer) PrintTable(rows [][]string, width int, optionalColumns []int, colorize func(row []string)) {
	rows = AlignColumns(rows)
	tableWidth := 2 * (len(rows[0]) - 1)
	for _, cell := range rows[0] {
		tableWidth += utf8.RuneCountInString(cell)
	}
	dropped := map[int]bool{}
	for _, column := range optionalColumns {
		if width > 0 && tableWidth > width {
			dropped[column] = true
			tableWidth -= utf8.RuneCountInString(rows[0][column]) + 2
		}
	}
	for i, row := range rows {
		if i > 0 {
			colorize(row)
		}
		var cells []string
		for column, cell := range row {
			if !dropped[column] {
				cells = append(cells, cell)
			}
		}
		w.Printf("%s\n", strings.TrimRight(strings.Join(cells, "  "), " "))
	}
}

// AlignColumns pads each cell to the width of its column. Call it before adding colors, because it would count escape
// sequences toward the width.
func AlignColumns(rows [][]string) [][]string {
	for column := range rows[0] {
		width := 0
		for _, row := range rows {
			width = max(width, utf8.RuneCountInString(row[column]))
		}
		for _, row := range rows {
			row[column] += strings.Repeat(" ", width-utf8.RuneCountInString(row[column]))
		}
	}
	return rows
}
