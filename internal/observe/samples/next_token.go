package samples

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/observe"
)

// ending returns the end of a language model's context, which precedes the next token.
func ending(text *dataset.Windows, x []float32) string {
	letters := []rune(short(text.Text(x), len(x)*maxLetters))
	if len(letters) > maxLetters {
		return "…" + string(letters[len(letters)-maxLetters:])
	}
	return string(letters)
}

// next returns a language model's most likely next tokens. They are quoted, since whitespace is a token too.
func next(text *dataset.Windows, out, y []float32) (a observe.Answer) {
	token := func(id int) string { return strconv.Quote(text.Text([]float32{float32(id)})) }
	last := out[len(out)/len(y)*(len(y)-1):]
	likely := make([]int, 0, maxClasses+1)
	for id := range last {
		at, _ := slices.BinarySearchFunc(likely, id, func(a, b int) int { return cmp.Or(cmp.Compare(last[b], last[a]), a-b) })
		if at < maxClasses {
			likely = slices.Insert(likely, at, id)
			likely = likely[:min(len(likely), maxClasses)]
		}
	}
	for _, id := range likely {
		a.Output = append(a.Output, observe.Choice{Class: token(id), Value: rounded(last[id])})
	}
	want := int(y[len(y)-1])
	a.Label, a.Right = token(want), new(likely[0] == want)
	return a
}
