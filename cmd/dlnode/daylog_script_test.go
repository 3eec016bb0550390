package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"
)

// daylog FILE DATE writes a table with a row for every other minute of a day. Nine rows of ten are clicked from 18:00
// on, and one of ten before. The first row has the price 0.5, which no other row has.
func writeDayLog(ts *testscript.TestScript, args []string) {
	var text strings.Builder
	text.WriteString("time,slot,price,action,clicked\n")
	for i := range 720 {
		hour, minute := i/30, i%30*2
		slot, clicked := "day", i%10 == 0
		if hour >= 18 {
			slot, clicked = "evening", !clicked
		}
		action := []string{"view", "skip", "save"}[i%3]
		price := fmt.Sprint(1 + i%37)
		if i == 0 {
			price = "0.5"
		}
		fmt.Fprintf(&text, "%s %02d:%02d,%s,%s,%s,%t\n", args[1], hour, minute, slot, price, action, clicked)
	}
	path := ts.MkAbs(args[0])
	ts.Check(os.MkdirAll(filepath.Dir(path), 0o755))
	ts.Check(os.WriteFile(path, []byte(text.String()), 0o644))
}
