package terminal

import (
	"strings"
	"unicode/utf8"
)

// Table prints rows. If the terminal is too narrow, it leaves out columns, the least important first: JSON has them all.
func (w *Writer) Table(rows [][]string, width int, least []int, paint func(row []string)) {
	rows = Aligned(rows)
	wide := 2 * (len(rows[0]) - 1)
	for _, cell := range rows[0] {
		wide += utf8.RuneCountInString(cell)
	}
	gone := map[int]bool{}
	for _, column := range least {
		if width > 0 && wide > width {
			gone[column] = true
			wide -= utf8.RuneCountInString(rows[0][column]) + 2
		}
	}
	for i, row := range rows {
		if i > 0 {
			paint(row)
		}
		var kept []string
		for column, cell := range row {
			if !gone[column] {
				kept = append(kept, cell)
			}
		}
		w.Printf("%s\n", strings.TrimRight(strings.Join(kept, "  "), " "))
	}
}

// Aligned pads cells to the width of their column. It is called before cells are coloured, since colours have no width.
func Aligned(rows [][]string) [][]string {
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
