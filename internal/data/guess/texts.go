package guess

import "github.com/dlnode/dlnode/dataset/text"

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
	o.NumWords, o.MaxLen = min(max(len(tokens.Words)-s.Once+1, 2), maxVocabulary), min(tokens.MaxLen, maxLength)
	return o
}
