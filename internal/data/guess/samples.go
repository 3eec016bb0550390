package guess

import (
	slashpath "path"
	"slices"
	"strconv"

	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/data/archive"
	"github.com/dlnode/dlnode/internal/data/picture"
)

// InOneFolder reports whether all files are in the same folder, so that there are no class folders.
func InOneFolder(files []archive.Member) bool {
	return !slices.ContainsFunc(files, func(m archive.Member) bool { return slashpath.Dir(m.Name) != slashpath.Dir(files[0].Name) })
}

const (
	examined   = 50  // number of images examined
	smallImage = 64  // images up to this side length, in pixels, keep their size
	photoSize  = 128 // side length for larger images: enough for most tasks, and fast on CPUs

	largestDrawing = 2048 // side length of the images that are decoded, which takes too long for larger ones
)

// ImageSize is a suitable input format for a set of images.
type ImageSize struct {
	Side       int    // height and width in pixels
	Color      string // "gray" if all images examined are grayscale, else "rgb"
	Downscaled int    // the number of images if they are typically larger than needed, else 0
	NeedsBlend bool   // some are drawn only in their transparency
}

// Images examines some of n images. The side is the median of their longer sides, at least 8, unless they are downscaled.
func Images(n int, read func(i int) ([]byte, error)) ImageSize {
	var sides []int
	grays, needsBlend := 0, false
	for i := range min(examined, n) {
		file, err := read(i * n / min(examined, n))
		if err != nil {
			continue // reported when the data is loaded
		}
		w, h, gray, err := picture.Size(file)
		if err != nil {
			continue // likewise
		}
		sides = append(sides, max(w, h))
		needsBlend = needsBlend || max(w, h) <= largestDrawing && picture.NeedsBlend(file)
		if gray {
			grays++
		}
	}
	g := ImageSize{Side: photoSize, Color: "rgb", Downscaled: n, NeedsBlend: needsBlend}
	slices.Sort(sides)
	if len(sides) > 0 && sides[len(sides)/2] <= smallImage {
		g.Side, g.Downscaled = max(sides[len(sides)/2], 8), 0
	}
	if len(sides) > 0 && grays == len(sides) {
		g.Color = "gray"
	}
	return g
}

const (
	examinedTexts = 10_000
	maxVocabulary = 20_000 // the optimizer updates the whole embedding in every step
	maxLength     = 2000   // tokens
)

// Texts examines some of n texts and returns options that suit them. The vocabulary has the tokens that occur more than once, since
// a model can only memorize the others. The tokens are characters if the language is written without spaces.
func Texts(n int, read func(i int) string) text.Options {
	o := text.Default()
	count := func() (c *text.Counter) {
		c = text.NewCounter(o)
		for i := range min(examinedTexts, n) {
			c.Add(read(i * n / min(examinedTexts, n)))
		}
		return c
	}
	c := count()
	if s := c.Stats(); s.Dense > 2*s.Words {
		o.CharLevel = true
		c = count()
	}
	tokens, err := c.Tokenizer()
	if err != nil {
		panic("guess: " + err.Error()) // only an oov_token or a tokenizer file can fail
	}
	s := c.Stats()
	o.NumWords = min(max(len(tokens.Words)-s.Once+1, 2), maxVocabulary)
	o.MaxLen = min(tokens.MaxLen, maxLength)
	return o
}

// UsualTestSplit is the fraction for the test set, if the data has none.
const UsualTestSplit = 0.2

// TestSplit returns the fraction for the test set of a table, which is smaller if the table is large.
func TestSplit(rows int) float64 {
	const enough = 100_000
	return HeldOut(UsualTestSplit, enough, rows)
}

// HeldOut returns the fraction of some samples to hold out: usual, or less if that would be more than enough samples.
// The result has two significant digits.
func HeldOut(usual float64, enough, samples int) float64 {
	fraction := min(usual, float64(enough)/float64(samples))
	fraction, _ = strconv.ParseFloat(strconv.FormatFloat(fraction, 'g', 2, 64), 64) // a formatted number is valid
	return fraction
}
