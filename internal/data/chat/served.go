package chat

import (
	"cmp"
	"slices"
	"strings"
	"unicode"
)

// A template may write a finished answer differently from the way in which it asks for one:
//
//	finished chat   <user> Hi <assistant> Hello <end>
//	prompt          <user> Hi <assistant> <think>
//	sample          <user> Hi <assistant> <think> </think> Hello <end>
//
// Servers send the prompt, so a sample consists of the prompt of its last answer and of that answer. Earlier answers can only be trained
// on where that prompt has them.

// exchange returns the prompt of answer i, and the text that the model is to generate after it. That text is empty if the template
// starts a finished answer in a way that has no counterpart in the prompt.
func (e Encoder) exchange(c *Chat, i int) (prompt, answer string, err error) {
	prompt, errPrompt := e.text(c, i, true)
	finished, errFinished := e.text(c, i+1, false)
	if err := cmp.Or(errPrompt, errFinished); err != nil {
		return "", "", err
	}
	block, thought := finalBlock.FindString(prompt), ""
	closed := strings.Contains(block, closeTag)
	if block != "" || strings.Contains(e.Template.source, closeTag) { // otherwise the model has no format for reasoning
		var rest string
		thought, rest = c.reasoning(i)
		c = c.with(i, "content", rest).with(i, "reasoning_content", "")
	}
	answer, follows := strings.CutPrefix(finished, prompt)
	var start string // what the answer needs before its content
	switch {
	case closed:
		follows = follows && !strings.Contains(answer, closeTag)
	case block != "":
		start = thought + blockEnd
		follows = follows && strings.Count(answer, closeTag) == 1 && strings.Contains(answer, thought)
	case thought != "":
		start = blockStart + thought + blockEnd
		follows = follows && strings.Contains(answer, thought)
	}
	if follows {
		return prompt, trimmed(answer, false), nil
	}
	body, err := e.body(c, i)
	if body == "" {
		return prompt, "", err
	}
	return prompt, start + body, nil
}

// body returns what the template writes for an answer without reasoning, after the header of its turn and any empty think block. It returns ""
// unless the prompt has the same header. The texts are compared after a marker in the previous message, since earlier parts may differ:
// Mistral's template has the system prompt only in a prompt.
func (e Encoder) body(c *Chat, i int) (string, error) {
	mark := marker(-1) // Check uses the others
	c = c.with(i-1, "content", c.content(i-1)+mark)
	prompt, errPrompt := e.text(c, i, true)
	finished, errFinished := e.text(c, i+1, false)
	if err := cmp.Or(errPrompt, errFinished); err != nil {
		return "", err
	}
	tail := func(text string) string { return text[max(0, strings.LastIndex(text, mark)):] }
	header := finalBlock.ReplaceAllString(tail(prompt), "")
	body, found := tail(finished), false
	for _, r := range strings.Join(strings.Fields(header), "") { // the headers may differ in their whitespace
		if body, found = strings.CutPrefix(strings.TrimLeftFunc(body, unicode.IsSpace), string(r)); !found {
			return "", nil
		}
	}
	body = strings.TrimPrefix(body, header[len(trimmed(header, false)):])
	return trimmed(emptyBlock.ReplaceAllString(body, ""), false), nil
}

// afterPrompt returns a sample whose last answer follows its own prompt, given the sample of the finished chat. It returns the given
// sample if its last answer already follows that prompt, or if the template does not allow that.
func (e Encoder) afterPrompt(c *Chat, finished sample) (sample, error) {
	last := finished.answers[len(finished.answers)-1]
	prompt, answer, err := e.exchange(c, last.message)
	if err != nil || answer == "" || last.served && strings.HasPrefix(finished.text, prompt+answer) {
		return finished, err
	}
	s, err := e.locate(c, last.message, true, noLimit)
	if err != nil {
		return s, err
	}
	last.Lo, last.served = len(s.ids), true
	s.ids = append(s.ids, e.continuation(prompt, s.ids, answer)...)
	last.Hi = len(s.ids)
	s.answers = append(s.answers, last)
	return s, nil
}

// continuation returns the tokens of an answer that follows a prompt with the given tokens.
func (e Encoder) continuation(prompt string, ids []int32, answer string) []int32 {
	both := e.tokens(prompt + answer)
	if commonPrefix(ids, both) < len(ids) { // a token spans the boundary; on its own, the answer might get a leading space
		ids, both = e.tokens(marker(0)), e.tokens(marker(0)+answer)
	}
	return both[commonPrefix(ids, both):]
}

// remarkUnserved warns of the answers that follow other tokens than their prompts.
func (e Encoder) remarkUnserved(c *Chat, answers []located) {
	switch {
	case !slices.ContainsFunc(answers, func(a located) bool { return !a.served }):
	case e.Template == nil:
		c.remark(true, "whose prompts get other tokens than in generation, as when a token spans the start of the answer (begin the answer with a space, and end the prompt without one)")
	case answers[len(answers)-1].served:
		c.remark(true, "whose earlier answers are trained after other prompts than servers send, as when the chat template rewrites past turns "+
			"(to avoid that, give each answer a record with its history as the prompt)")
	default:
		c.remark(true, "whose answers are trained after other prompts than servers send, since the chat template starts a finished answer differently "+
			"(set tokenizer to a directory with a corrected template)")
	}
}

// trainedPart returns a chat without the messages after its last answer, which no sample contains.
func (e Encoder) trainedPart(c *Chat) *Chat {
	for i := range slices.Backward(c.messages) {
		if c.isAnswer(i) && !e.AsFinished {
			part := *c
			part.messages = c.messages[:i+1]
			return &part
		}
	}
	return c
}

// trainedText returns the text of a chat's sample.
func (e Encoder) trainedText(c *Chat) (string, error) {
	c = e.trainedPart(c)
	if last := len(c.messages) - 1; e.Template != nil && !e.AsFinished && c.isAnswer(last) {
		if prompt, answer, err := e.exchange(c, last); err != nil || answer != "" {
			return prompt + answer, err
		}
	}
	return e.Text(c, false)
}
