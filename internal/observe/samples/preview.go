package samples

import (
	"strings"
	"unicode"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

const (
	maxLetters = 240 // of a text
	maxCells   = 12  // of a row
	maxValues  = 8   // of a sample that is not an image, a text or a row
)

// preview returns an image ("" if the sample is not one) and a text that represent a sample. x is the model's input.
func preview(info dataset.Info, x []float32) (imageURL, text string) {
	p := info.Preprocess
	if shape, ok := imageShape(info); ok {
		imageURL = encode(draw(shape, x[:dataset.Info{Input: shape}.InputLen()]))
	} else if p.TakesNumbers() && len(info.Input) == 2 && info.Input[0] >= shortest {
		imageURL = encode(curves(x, info.Input[0]))
	}
	switch {
	case p != nil && p.Text != nil:
		text = short(dataset.PreprocessingOf(info).Words(x), maxLetters)
	case p != nil && p.Windows != nil:
		text = ending(p.Windows, x)
	case p != nil && p.Table != nil:
		text = row(tabular.CellsWithIDs(p.Table, x, nil))
	case imageURL == "":
		text = list(x)
	}
	return imageURL, text
}

// imageShape returns the shape of the image at the start of a sample.
func imageShape(info dataset.Info) (shape []int, ok bool) {
	shape, _ = info.Images()
	p := info.Preprocess
	switch {
	case p != nil && (p.Text != nil || p.Windows != nil || p.Table != nil && len(p.Table.Pictures) == 0):
		return nil, false
	case len(shape) == 3:
		return shape, shape[2] == 1 || shape[2] == 3
	}
	return shape, len(shape) == 2 && (!p.TakesNumbers() || min(shape[0], shape[1]) >= 16) // a sequence has fewer features per time step
}

// row formats the first cells of a table row.
func row(all []tabular.Cell) string {
	var parts []string
	for i, c := range all {
		if i == maxCells {
			parts = append(parts, "…")
			break
		}
		value := short(c.Value, 40)
		if value == "" {
			value = "–"
		}
		parts = append(parts, short(c.Column, 40)+": "+value)
	}
	return strings.Join(parts, ", ")
}

// list formats the first values of a sample.
func list(x []float32) string {
	var parts []string
	for _, v := range x[:min(len(x), maxValues)] {
		parts = append(parts, column.Decimal(float64(v)))
	}
	if len(x) > maxValues {
		parts = append(parts, "…")
	}
	return strings.Join(parts, ", ")
}

// short returns the first characters of a text on one line, without invisible and bidirectional control characters.
func short(text string, most int) string {
	var b strings.Builder
	n, blank := 0, false
	for _, r := range text {
		if unicode.IsSpace(r) || unicode.IsControl(r) {
			blank = b.Len() > 0
			continue
		}
		if unicode.Is(unicode.Bidi_Control, r) {
			continue
		}
		if n++; n > most {
			b.WriteRune('…')
			break
		}
		if blank {
			b.WriteByte(' ')
			blank = false
		}
		b.WriteRune(r) // invalid UTF-8 becomes the replacement character
	}
	return b.String()
}
