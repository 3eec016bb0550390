package main

import (
	"fmt"
	"strings"
	"time"
)

// printHead begins a table in Markdown.
func printHead(names ...string) {
	fmt.Println()
	printRow(names...)
	fmt.Println("|---|" + strings.Repeat("--:|", len(names)-1))
}

func printRow(cells ...string) { fmt.Println("| " + strings.Join(cells, " | ") + " |") }

// short formats a time with four digits.
func short(d time.Duration) string {
	if d.Abs() < time.Second {
		return fmt.Sprintf("%.4g ms", 1000*d.Seconds())
	}
	return fmt.Sprintf("%.4g s", d.Seconds())
}
