package text

// Length returns the number of ids of a text before it is truncated or padded.
func (t *Tokenizer) Length(text string) int {
	if t.Subwords != nil {
		return t.Subwords.RowLength(t.Prompt + text)
	}
	return len(t.sequence(text))
}
