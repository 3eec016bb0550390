package recipe

import (
	"context"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	chatdata "github.com/dlnode/dlnode/internal/data/chat"
)

// answerMeasures describes the result of answerValues.
var answerMeasures = []Measure{
	{"exact_match", "exact match", Binary},
	{"rouge_l", "ROUGE-L", Fraction},
	{"valid_json", "valid JSON", Binary},
	{"right_tool", "right tool", Binary},
	{"ended", "answers that end", Binary},
}

// answerValues compares two answers without their reasoning.
func answerValues(expected, given string, ended bool) []float64 {
	if stillThinking(expected, given) {
		given = ""
	}
	expected, given = afterReasoning(expected), afterReasoning(given)
	same, valid, rightTool := expected == given, math.NaN(), math.NaN()
	if want := structureOf(expected); want.values != nil {
		got := structureOf(given)
		parses := got.values != nil && got.tagged == want.tagged
		same = parses && want.equals(got)
		valid = binaryValue(parses)
		if want.tools != nil {
			rightTool = binaryValue(parses && want.sameTools(got))
		}
		if same && len(want.tools) > 1 { // ROUGE-L would penalize another order of the calls
			given = expected
		}
	}
	return []float64{binaryValue(same && ended), rougeL(expected, given), valid, rightTool, binaryValue(ended)}
}

// trivialValues is like answerValues, for the baseline's constant answer. A constant answer is always well-formed, so a
// model need not beat it in that respect.
func trivialValues(expected, constant string) []float64 {
	values := answerValues(afterReasoning(expected), constant, true)
	for k, m := range answerMeasures {
		if m.Name == "valid_json" || m.Name == "ended" {
			values[k] = math.NaN()
		}
	}
	return values
}

// usualAnswer returns the most frequent answer among some training chats, without its reasoning.
func usualAnswer(ctx context.Context, text *dataset.Windows, s Model) (usual string, err error) {
	counts := map[string]int{}
	err = s.Training(ctx, func(x, label []float32) {
		turns := chatdata.Turns(x, label)
		if len(turns) == 0 {
			return
		}
		answer := afterReasoning(text.Tokenizer.Decode(withoutEnd(text, turns[scoredTurn(text, turns)].Answer)))
		counts[answer]++
		if counts[answer] > counts[usual] {
			usual = answer
		}
	})
	return usual, err
}

func withoutEnd(text *dataset.Windows, answer []int32) []int32 {
	if last := len(answer) - 1; slices.Contains(text.Ends(), answer[last]) {
		return answer[:last]
	}
	return answer
}

// stillThinking reports whether the given answer stops within its reasoning. If the expected one only closes a think block, the prompt
// has opened it.
func stillThinking(expected, given string) bool {
	inPrompt := strings.Contains(expected, "</think>") && !strings.Contains(expected, "<think>")
	return (inPrompt || strings.HasPrefix(given, "<think>")) && !strings.Contains(given, "</think>")
}

func afterReasoning(answer string) string {
	if _, rest, found := strings.Cut(answer, "</think>"); found {
		answer = rest
	}
	return strings.TrimSpace(answer)
}

// AnswerLimit returns the number of tokens at which a generated answer is cut, given that of the expected one.
func AnswerLimit(expected int) int { return 2*expected + 32 }

// Score generates one answer of each chat, from the messages before it.
func (chat) Score(ctx context.Context, o Output, s Model) (*Results, error) {
	text, results := o.data.Windows, &Results{Baseline: "most frequent answer", Measures: answerMeasures}
	usual, err := usualAnswer(ctx, text, s)
	if err != nil {
		return nil, err
	}
	var requests []Request
	var asked []int // the index of each request's result
	err = s.Samples(ctx, func(x, label []float32) {
		result, request := ask(text, chatdata.Turns(x, label), len(x))
		if !result.Truncated {
			requests = append(requests, request)
			asked = append(asked, len(results.Records))
		}
		results.Records = append(results.Records, result)
	})
	if err != nil {
		return nil, err
	}
	answers, err := s.Generate(ctx, requests)
	for i, a := range answers {
		m := &results.Records[asked[i]]
		m.Given, m.Cut = strings.TrimSpace(text.Tokenizer.Decode(a.Tokens)), !a.Ended
		m.Thinking = stillThinking(m.Expected, m.Given)
		m.Values, m.Trivial = answerValues(m.Expected, m.Given, a.Ended), trivialValues(m.Expected, usual)
		m.Calls = !m.Thinking && callsTool(m.Given) && !callsTool(m.Expected)
	}
	return results, err
}

// Requests returns the requests that the Score of an output will pass to Generate.
func Requests(ctx context.Context, o Output, s Model) (requests []Request, err error) {
	if o.Kind != Chat {
		return nil, nil
	}
	err = s.Samples(ctx, func(x, label []float32) {
		if result, request := ask(o.data.Windows, chatdata.Turns(x, label), len(x)); !result.Truncated {
			requests = append(requests, request)
		}
	})
	return requests, err
}

// ask returns the result of a chat without its answer, and the request that generates the answer. length is the
// capacity of the chat's sample in tokens.
func ask(text *dataset.Windows, turns []chatdata.Turn, length int) (RecordResult, Request) {
	m := RecordResult{Values: slices.Repeat([]float64{math.NaN()}, len(answerMeasures)), Truncated: true}
	if len(turns) == 0 {
		return m, Request{}
	}
	m.Turn = scoredTurn(text, turns)
	prompt, answer := turns[m.Turn].Prompt, withoutEnd(text, turns[m.Turn].Answer)
	m.Truncated = len(prompt)+len(answer) >= length
	given := emptyReasoning(text, answer)
	if given == 0 && m.Turn < len(turns)-1 {
		prompt = slices.Concat(prompt, droppedBlock(text, prompt))
	}
	m.Input, m.Expected = Question(text, prompt), strings.TrimSpace(text.Tokenizer.Decode(answer[given:]))
	return m, Request{slices.Concat(prompt, answer[:given]), AnswerLimit(len(answer) - given)}
}

// scoredTurn returns the last answer that calls a tool, since what follows only retells the result, or else the last answer.
func scoredTurn(text *dataset.Windows, turns []chatdata.Turn) int {
	for i, turn := range slices.Backward(turns) {
		if callsTool(text.Tokenizer.Decode(turn.Answer)) {
			return i
		}
	}
	return len(turns) - 1
}

func callsTool(answer string) bool { return structureOf(afterReasoning(answer)).tools != nil }

// emptyReasoning returns how many tokens at the start of an answer end an empty think block. In a prompt they switch thinking off, which
// would otherwise use up the tokens of a base model.
func emptyReasoning(text *dataset.Windows, answer []int32) int {
	block := chatdata.EmptyReasoning(text.Tokenizer.DecodeAll(answer))
	for n := range min(len(answer), len(block)) + 1 {
		if text.Tokenizer.DecodeAll(answer[:n]) == block {
			return n
		}
	}
	return 0
}

// marker stands for the content of a message, to find what a template puts around it.
const marker = "9f3b1c"

// droppedBlock returns the empty think block that switches thinking off, if the prompt of an earlier answer lacks it. A sample has that
// block only before its last answer, whereas a server sends it for each answer.
func droppedBlock(text *dataset.Windows, prompt []int32) []int32 {
	if text.Model == nil || chatdata.ThinkingOf(text.Model.Template) != chatdata.ThinkingOff {
		return nil
	}
	served, err := text.Render([]byte(`[{"role":"user","content":"`+marker+`"}]`), true)
	block := chatdata.FinalBlock(served)
	_, header, found := strings.Cut(strings.TrimSuffix(served, block), marker)
	if err != nil || !found || !strings.HasSuffix(text.Tokenizer.DecodeAll(prompt), strings.TrimLeft(header, " \n")) {
		return nil
	}
	return text.Tokenizer.Encode(nil, block, false)
}

// Question returns the user's message in a prompt. It finds what the template puts around a message by rendering a marker. If that is
// not in the prompt, it returns all of its text.
func Question(w *dataset.Windows, prompt []int32) string {
	const user, assistant = `{"role":"user","content":"` + marker + `"}`, `{"role":"assistant","content":"` + marker + `"}`
	text := w.Tokenizer.DecodeAll(prompt)
	for _, messages := range []string{user, user + "," + assistant + "," + user} { // after the template's system prompt, or after a turn
		rendered, err := w.Render([]byte("["+messages+"]"), true)
		if parts := strings.Split(rendered, marker); err == nil && len(parts) > 1 {
			before, after := parts[len(parts)-2], parts[len(parts)-1]
			if i := strings.LastIndex(text, before); i >= 0 && before != "" {
				return strings.TrimSuffix(text[i+len(before):], after)
			}
		}
	}
	return w.Tokenizer.Decode(prompt)
}
