// Package ui shows a training run on a terminal: events as lines, and below them a line with a
// progress bar that is redrawn.
//
//	node-1 (coordinator) lost at step 412: stream reset; 3 nodes continue
//	epoch 2/5 ━━━━━━━╸──────── 812/2110  loss 0.2341  18.3k samples/s  3 nodes  ETA 12s
//
// The figures of each epoch stay as a line. If the output is not a terminal (a file, a pipe, a CI log),
// there is a plain line every few seconds: the newest epoch that has ended since the last line or, in a long
// epoch, the progress. The last epoch always has its line.
//
// A [Screen] decides what to write; it is pure. A [Display] writes it: it has the writer, the width of
// the terminal, and the clock.
package ui

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/train/report"
)

// Value formats a named number, such as {"val_accuracy", 0.9712}.
type Value struct {
	Name  string
	Value float64
}

func valueOf(v report.Value) Value { return Value{v.Name, float64(v.Value)} }

// Progress is the progress of a run. Fields that are zero are not shown.
type Progress struct {
	Title         string         // in place of the epoch
	Epoch, Epochs int            // current epoch, from 1, and their number
	Period        int            // the period of that epoch, which is shown in its place
	Step, Steps   uint64         // completed steps of the whole run, and their number
	Values        []report.Value // losses and metrics, the most important first
	Rate          float64        // samples per second
	Left          time.Duration  // the ETA; with a Title, a Screen derives it from the steps
	World         int            // nodes that train together
	Note          string         // such as "waiting for 2 more nodes"

	Periodic bool          // a new one is due every few seconds, so a Screen lets this one age
	Age      time.Duration // since it was measured; a stale progress is shown with its age, and without rate and ETA
}

// StaleAfter is the age at which progress is stale. Nodes also report during a long step.
const StaleAfter = 15 * time.Second

// AgeText returns the age of progress, such as "as of 20s ago", or "" unless the progress is stale.
func AgeText(age time.Duration) string {
	if age < StaleAfter {
		return ""
	}
	return "as of " + Span(age) + " ago"
}

// ProgressOf returns the progress that a node reports.
func ProgressOf(p *report.Progress) Progress {
	shown := Progress{Epoch: p.Epoch, Epochs: p.Epochs, Step: p.Step, Steps: p.Steps, Values: journal.Labeled(p.Values, p.Tokens), World: p.World}
	shown.Rate, shown.Left, shown.Note = p.Rate, time.Duration(p.Left*float64(time.Second)), doingText(p.Activity)
	shown.Periodic, shown.Age, shown.Period = p.Node != "", p.AgeDuration(), p.Period
	if p.Waiting != "" && (p.Part == 0 || p.World > 0) { // a node that copies the state also waits to be admitted
		shown.Note = "waiting for " + p.Waiting
	}
	return shown
}

func doingText(a report.Activity) string {
	switch {
	case a.Part > 0:
		return fmt.Sprintf("%s %2d%%", strings.Replace(a.Doing, report.Training, "next step", 1), int(100*a.Part))
	case a.Doing == report.Training:
		return ""
	}
	return a.Doing
}

// ActivityText returns what a node is doing and the ETA, as far as they are known, each after a comma.
func ActivityText(a report.Activity) (text string) {
	if doing := doingText(a); doing != "" {
		text = ", " + doing
	}
	return text + ETA(time.Duration(a.Left*float64(time.Second)))
}

// ETA returns the time that is left, after a comma. It returns "" for 0, which is an unknown time.
func ETA(left time.Duration) string {
	if left <= 0 {
		return ""
	}
	return ", ETA " + Span(left)
}

// Line writes progress in at most width columns. It omits the least important parts that don't fit; the
// bar takes the remaining columns.
func Line(p Progress, width int, ascii bool) string {
	parts := partsOf(p)
	if p.Steps > 0 {
		parts = slices.Insert(parts, 1, part{strings.Repeat(" ", barMin), barRank})
	}
	for len(parts) > 0 && taken(parts) > width {
		parts = drop(parts)
	}
	for i := range parts {
		if parts[i].rank == barRank {
			columns := min(barMin+width-taken(parts), barMax)
			parts[i].text = Bar(float64(p.Step)/float64(p.Steps), columns, ascii)
		}
	}
	return join(parts, gap)
}

// part is a part of the line. The parts with the highest rank are omitted first.
type part struct {
	text string
	rank int
}

const (
	gap     = 2  // columns between two parts
	barMin  = 6  // columns of the shortest bar
	barMax  = 40 // columns of the longest bar
	barRank = 6
)

// partsOf returns the parts without the bar, from left to right.
func partsOf(p Progress) []part {
	parts := []part{{epochText(p), 1}}
	add := func(rank int, text string) {
		if text != "" {
			parts = append(parts, part{text, rank})
		}
	}
	add(2, stepText(p))
	if age := AgeText(p.Age); age != "" {
		add(2, age)
		p.Rate, p.Left = 0, 0
	}
	add(3, p.Note)
	for i, v := range p.Values {
		rank := 4
		if i > 0 {
			rank = 8 + i
		}
		add(rank, valueOf(v).String())
	}
	add(8, rateText(p.Rate))
	add(7, worldText(p.World))
	if p.Left > 0 {
		add(5, "ETA "+Span(p.Left))
	}
	return parts
}

// taken returns the width of the joined parts.
func taken(parts []part) int {
	n := -gap
	for _, p := range parts {
		n += len([]rune(p.text)) + gap
	}
	return max(n, 0)
}

// drop removes the least important part.
func drop(parts []part) []part {
	worst := 0
	for i, p := range parts {
		if p.rank >= parts[worst].rank {
			worst = i
		}
	}
	return append(parts[:worst:worst], parts[worst+1:]...)
}

func join(parts []part, gap int) string {
	texts := make([]string, len(parts))
	for i, p := range parts {
		texts[i] = Clean(p.text)
	}
	return strings.Join(texts, strings.Repeat(" ", gap))
}

// Bar draws a fraction from 0 to 1 with a resolution of half a column.
func Bar(fraction float64, columns int, ascii bool) string {
	full, half, rest := "━", "╸", "─"
	if ascii {
		full, half, rest = "=", ">", "."
	}
	halves := int(min(max(fraction, 0), 1) * float64(2*columns))
	bar := strings.Repeat(full, halves/2)
	if halves%2 == 1 {
		bar += half
	}
	return bar + strings.Repeat(rest, columns-halves/2-halves%2)
}

func epochText(p Progress) string {
	if p.Title != "" {
		return p.Title
	}
	if p.Epochs == 0 {
		return "starting"
	}
	return EpochName(p.Epoch, p.Epochs, p.Period)
}

// EpochName names the current epoch, or its period if that is not 0.
func EpochName(epoch, epochs, period int) string {
	if period > 0 {
		return fmt.Sprint("period ", period)
	}
	return fmt.Sprintf("epoch %d/%d", epoch, epochs)
}

// stepText has a constant width during a run, so that the text after it doesn't move.
func stepText(p Progress) string {
	if p.Steps == 0 {
		return ""
	}
	total := strconv.FormatUint(p.Steps, 10)
	return fmt.Sprintf("%*d/%s", len(total), p.Step, total)
}

func rateText(rate float64) string {
	if !(rate > 0) {
		return ""
	}
	return SI(rate) + " samples/s"
}

func worldText(n int) string {
	if n == 0 {
		return ""
	}
	return Plural(n, "node")
}

// Plural writes a number of things: "1 node", "3 nodes", "4 batches".
func Plural(n int, thing string) string {
	switch {
	case n == 1:
		return "1 " + thing
	case strings.HasSuffix(thing, "ch"):
		thing += "e"
	}
	return fmt.Sprintf("%d %ss", n, thing)
}

// String returns the name and the value.
func (v Value) String() string { return v.Name + " " + v.Text() }

// Text formats the value. A metric that is NaN is undefined, such as precision without a positive prediction. A loss that is NaN has diverged.
func (v Value) Text() string {
	if math.IsNaN(v.Value) && !strings.HasSuffix(v.Name, "loss") {
		return "undefined"
	}
	return Number(v.Value)
}

// Number writes a metric with four digits after the point, or with an exponent if it is very small
// or large.
func Number(x float64) string {
	if a := math.Abs(x); a != 0 && (a < 1e-3 || a >= 1e5) {
		return strconv.FormatFloat(x, 'e', 3, 64)
	}
	return strconv.FormatFloat(x, 'f', 4, 64)
}

// SI writes a number with three digits and a unit prefix: "812", "18.3k", "1.25M".
func SI(x float64) string {
	unit := ""
	for _, u := range []string{"k", "M", "G", "T"} {
		if x < 999.5 {
			break
		}
		x, unit = x/1000, u
	}
	digits := 0
	switch {
	case unit == "" && x >= 9.95:
	case x > 0 && x < 0.0995:
		digits = 4
	case x < 9.995:
		digits = 2
	case x < 99.95:
		digits = 1
	}
	return strconv.FormatFloat(x, 'f', digits, 64) + unit
}

// Span writes a duration in its two largest units: "12s", "3m05s", "2h07m".
func Span(d time.Duration) string {
	switch s := int64((d + time.Second/2) / time.Second); {
	case s < 60:
		return fmt.Sprintf("%ds", s)
	case s < 3600:
		return fmt.Sprintf("%dm%02ds", s/60, s%60)
	case s < 48*3600:
		return fmt.Sprintf("%dh%02dm", s/3600, s/60%60)
	default:
		return fmt.Sprintf("%dd%02dh", s/86400, s/3600%24)
	}
}
