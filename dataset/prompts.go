package dataset

// A PromptEncoder returns the tokens from which a language model generates its answer to a row of a table of chats.
// Each field is JSON text, or empty if its value is missing.
type PromptEncoder func(fields []string) ([]int32, error)

// PromptEncoder returns the encoder for rows with a header. They are read with the keys of the training data, or else the usual ones,
// and without their last answer if they have one. column, unless it is empty, is the header's name of the prompt. A model without a chat
// template continues the prompt as plain text.
func (w *Windows) PromptEncoder(header []string, column string, o ChatOptions) (PromptEncoder, error) {
	keys := w.ChatKeys.mapping()
	if w.TextKey != "" {
		keys.Prompt = []string{w.TextKey}
	}
	if column != "" {
		keys.Messages, keys.Prompt = "", []string{column}
	}
	read, err := keys.Within(header).Questions(header)
	if err != nil {
		return nil, err
	}
	encoder, err := w.chatEncoder()
	if err != nil {
		return nil, err
	}
	return func(fields []string) ([]int32, error) {
		c, err := read(mapped(fields, func(f string) []byte { return []byte(f) }))
		if err != nil {
			return nil, err
		}
		if w.Model == nil { // trained from scratch, without the special tokens that its tokenizer may add
			text, err := encoder.Text(c, true)
			return w.Begin(text), err
		}
		return encoder.PromptOf(c, o)
	}, nil
}
