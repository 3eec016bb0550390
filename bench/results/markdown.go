package main

import (
	"fmt"
	"slices"
	"strings"
)

// table holds the cells of a Markdown table. The first row is its head.
type table [][]string

// firstTable returns the first table in an output.
func firstTable(output string) (t table) {
	for line := range strings.Lines(output) {
		if !strings.HasPrefix(line, "|") {
			if t != nil {
				break
			}
			continue
		}
		if strings.HasPrefix(strings.TrimLeft(line, "| "), "--") {
			continue
		}
		cells := strings.Split(strings.TrimSpace(line), "|")
		cells = cells[1 : len(cells)-1]
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		t = append(t, cells)
	}
	return t
}

// without returns the table without the columns that have these titles.
func (t table) without(titles ...string) (rest table) {
	for _, row := range t {
		var cells []string
		for i, cell := range row {
			if !slices.Contains(titles, t[0][i]) {
				cells = append(cells, cell)
			}
		}
		rest = append(rest, cells)
	}
	return rest
}

func (t table) String() string {
	var b strings.Builder
	for i, row := range t {
		b.WriteString("| " + strings.Join(row, " | ") + " |\n")
		if i == 0 {
			b.WriteString("|---|" + strings.Repeat("--:|", len(row)-1) + "\n")
		}
	}
	return b.String()
}

// replaceTable returns a page with another table between the comments "table NAME" and "end".
func replaceTable(page, name string, t table) (string, error) {
	begin, end := "<!-- table "+name+" -->\n", "<!-- end -->"
	before, rest, begins := strings.Cut(page, begin)
	old, after, ends := strings.Cut(rest, end)
	switch {
	case !begins || !ends || strings.Contains(old, "<!--"):
		return "", fmt.Errorf("no place for table %s: want %s and then %s", name, strings.TrimSpace(begin), end)
	case len(t) < 2:
		return "", fmt.Errorf("the benchmark of table %s printed no rows", name)
	}
	return before + begin + t.String() + "\n" + end + after, nil
}
