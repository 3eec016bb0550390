package samples

import (
	"cmp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/tagged"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/observe"
)

// maxWords is the number of words of a tagged text after which no further piece is shown.
const maxWords = 60

// markEntities sets the text of a sample, divided at the entities that the model finds, and lists the true ones in its label.
func markEntities(s *observe.Prediction, t recipe.Tagging) {
	at := 0
	add := func(end int, piece observe.Piece) {
		if at < min(end, maxWords) {
			piece.Text = short(strings.Join(t.Words[at:end], " "), maxLetters)
			s.Pieces = append(s.Pieces, piece)
		}
		at = end
	}
	for _, e := range t.Given {
		add(e.Start, observe.Piece{})
		add(e.End, observe.Piece{Type: short(e.Type, 60), Wrong: !slices.Contains(t.Expected, e)})
	}
	add(len(t.Words), observe.Piece{})
	list := func(entities []tagged.Span) string {
		return cmp.Or(short(strings.Join(t.Quote(entities), "; "), maxLetters), "none")
	}
	s.Label, s.Right = list(t.Expected), new(slices.Equal(t.Expected, t.Given))
	s.Output = []observe.Choice{{Class: list(t.Given), Value: 1}}
}
