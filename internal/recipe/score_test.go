package recipe

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	chatdata "github.com/dlnode/dlnode/internal/data/chat"
	"github.com/dlnode/dlnode/internal/data/tokenizer"
	"github.com/dlnode/dlnode/internal/format/scorecard"
)

func TestRougeL(t *testing.T) {
	for _, c := range []struct {
		expected, given string
		want            float64
	}{
		// RougeScorer(["rougeL"]) of rouge-score 0.1.2
		{"The quick brown fox jumps over the lazy dog.", "the lazy dog jumps over a quick fox", 0.35294117647058826},
		{"find . -name '*.txt' -mtime +7 | xargs rm", `find /tmp -mtime 7 -name "*.TXT" -delete`, 0.42857142857142855},
		{"It's a well-known snake_case name, v2.0", "it is a well known snake case name: v2", 0.8421052631578948},
		{"Don’t pay $3.50 — it’s “free”", "do not pay 3,50: it's free", 0.75},
		{"a b a b a", "b a b", 0.75},
		{"yes", "", 0},
		{"?!", "?!", 0},

		// Other scripts, which that package drops
		{"今天天气很好。", "今天天气很好。", 1},
		{"我用Go写", "他用Go写", 0.75},
		{"Добрый день", "добрый вечер", 0.5},
		{"नमस्ते दुनिया", "नमस्ते दोस्त", 0.5},
	} {
		if got := rougeL(c.expected, c.given); !(math.Abs(got-c.want) < 1e-12) {
			t.Errorf("%q and %q: got %v, want %v", c.expected, c.given, got, c.want)
		}
	}
}

func TestAnswersAreComparedAsValues(t *testing.T) {
	const call = `{"name": "find", "arguments": {"n": 1}}`
	tagged := func(s string) string { return "<tool_call>\n" + s + "\n</tool_call>" }
	for _, c := range [][3]string{ // the expected and the given answer; exact match, valid JSON and right tool
		{"ls -l", " ls -l\n", "1 NaN NaN"},
		{"ls -l", "ls -L", "0 NaN NaN"},
		{"[ -f a ]", "[ -f a ]", "1 NaN NaN"},
		{"<think>a</think> 4", "<think>b</think>4", "1 NaN NaN"},
		{`{"name": "é", "n": [1, null]}`, `{"n":[1.0,null],"name":"\u00e9"}`, "1 1 NaN"},
		{`[9007199254740993]`, `[9007199254740992]`, "0 1 NaN"},
		{`[1]`, `["1"]`, "0 1 NaN"},
		{`[1]`, `[1] is it`, "0 0 NaN"},
		{`[1]`, `[1][1]`, "0 0 NaN"},
		{`[1]`, `[1`, "0 0 NaN"},
		{`{"tool": "a"}`, `{"tool": "b"}`, "0 1 0"},
		{call, `{"name": "find", "arguments": {}}`, "0 1 1"},
		{tagged(call), "One moment. " + tagged(call), "1 1 1"},
		{tagged(call), call, "0 0 0"},
		{tagged(call) + tagged(call), tagged(call), "0 1 0"},
	} {
		v := answerValues(c[0], c[1], true)
		if got := fmt.Sprint(v[0], v[2], v[3]); got != c[2] {
			t.Errorf("%q and %q: got %s, want %s", c[0], c[1], got, c[2])
		}
	}
	if v := answerValues("a", "a", false); v[0] != 0 {
		t.Error("an answer that does not end is an exact match")
	}
}

func TestUnfinishedReasoningIsNoAnswer(t *testing.T) {
	for expected, given := range map[string]string{"4": "<think>maybe 4", "so</think>4": "maybe 4"} {
		if rouge := answerValues(expected, given, false)[1]; rouge != 0 {
			t.Errorf("%q and %q: got ROUGE-L %v, want 0", expected, given, rouge)
		}
	}
}

func TestAnEarlierCallIsAskedForWithoutThinking(t *testing.T) {
	const block = "<think>\n\n</think>\n\n"
	const template = "{% for m in messages %}U:{{ m.content }}.{% endfor %}A:{% if enable_thinking is false %}" + block + "{% endif %}"
	for _, c := range []struct{ thinking, sample, want string }{
		{"off", "U:q.A:", "U:q.A:" + block}, {"off", "U:q.A:" + block, "U:q.A:" + block}, {"on", "U:q.A:", "U:q.A:"},
	} {
		source, err := chatdata.WithThinking(template, nil, c.thinking)
		if err != nil {
			t.Fatal(err)
		}
		text := &dataset.Windows{Tokenizer: tokenizer.Bytes(), Model: &dataset.LanguageSettings{Template: source}}
		ids := func(s string) []int32 { return text.Tokenizer.Encode(nil, s, false) }
		result, request := ask(text, []chatdata.Turn{{Prompt: ids(c.sample), Answer: ids(`{"tool": "a"}`)}, {Answer: ids("done")}}, 100)
		if got := text.Tokenizer.DecodeAll(request.Prompt); got != c.want || result.Input != "q" {
			t.Errorf("%q: got the prompt %q and the question %q", c, got, result.Input)
		}
	}
}

func TestNotesNameTheModelWhoseAnswersDidNotEnd(t *testing.T) {
	limit := fmt.Sprintf("cut at the length limit (twice the expected length plus %d tokens)", AnswerLimit(0))
	ended, cut := []RecordResult{{}, {}}, []RecordResult{{Cut: true}, {Cut: true}}
	for _, c := range []struct {
		own  []RecordResult
		base *Results
		want string
	}{
		{ended, &Results{Records: ended}, "[]"},
		{ended, &Results{Model: "base", Records: []RecordResult{{Cut: true}, {}}}, "[base: 1 answer was " + limit + "]"},
		{ended, &Results{Records: []RecordResult{{Thinking: true}, {}}}, "[other model: 1 answer was scored as empty for stopping inside <think>]"},
		{cut, &Results{Records: ended}, "[this model: 2 answers were " + limit + "]"},
		{cut, nil, "[2 answers were " + limit + "]"},
	} {
		if got := fmt.Sprint((&Results{Records: c.own}).Card(c.base).Notes); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}

func TestVerdicts(t *testing.T) {
	results := func(scale Scale, digits string) *Results {
		s := &Results{Measures: []Measure{{Scale: scale}}}
		for _, d := range digits {
			s.Records = append(s.Records, RecordResult{Values: []float64{float64(d - '0')}, Truncated: d == '-'})
		}
		return s
	}
	for _, c := range []struct {
		scale           Scale
		own, base, want string
	}{
		{Binary, "1111111", "0000001", "better on 7"},
		{Binary, "0000001", "1111111", "worse on 7"},
		{Binary, "1111111", "-000001", "may be chance on 6"},
		{Binary, "10", "01", "may be chance on 2"},
		{Binary, "10", "10", "same on 2"},
		{Fraction, "111", "000", "may be chance on 3"},
		{Error, "12345678", "23456789", "better on 8"}, // only pairing shows it
		{Error, "12", "23", "may be chance on 2"},
	} {
		s := results(c.scale, c.own).Card(results(c.scale, c.base)).Scores[0]
		if got := fmt.Sprintf("%s on %d", s.Verdict, s.Records); got != c.want {
			t.Errorf("%s against %s: got %s, want %s", c.own, c.base, got, c.want)
		}
	}
	diverged := results(Error, "123")
	diverged.Records[1].Values[0] = errorValue(math.NaN())
	if card := diverged.Card(nil); len(card.Scores) != 0 || len(card.Notes) != 1 || diverged.Worst(1)[0] != 1 {
		t.Errorf("a prediction that is NaN gives %+v", card)
	}
}

func TestVerdictsOnStatistics(t *testing.T) {
	results := func(digits string, times int) *Results {
		digits = strings.Repeat(digits, times)
		return &Results{Records: make([]RecordResult, len(digits)), Statistics: []Statistic{{Of: func(counts []int) float64 {
			var sum, squares int
			for i, d := range digits {
				sum += counts[i] * int(d-'0')
				squares += counts[i] * int(d-'0') * int(d-'0')
			}
			return float64(squares) / float64(sum)
		}}}}
	}
	for _, c := range []struct {
		own, base string
		times     int
		want      scorecard.Verdict
	}{
		{"56789", "56788", 6, scorecard.Better}, // only pairing shows it
		{"56788", "56789", 6, scorecard.Worse},
		{"12", "21", 10, scorecard.Chance},
		{"12", "12", 10, scorecard.Same},
		{"9", "1", 3, scorecard.Chance},
	} {
		if s := results(c.own, c.times).Card(results(c.base, c.times)).Scores[0]; s.Verdict != c.want {
			t.Errorf("%s against %s: got %s with %v, want %s", c.own, c.base, s.Verdict, s.Difference, c.want)
		}
	}
	if card := results("0", 20).Card(nil); len(card.Scores) != 0 || len(card.Notes) != 1 {
		t.Errorf("an undefined statistic gives %+v", card)
	}
}

func TestTheOrderOfParallelCallsDoesNotCount(t *testing.T) {
	const a, b, c = `{"name": "a", "arguments": {"x": 1}}`, `{"name": "b", "arguments": {"x": 1}}`, `{"name": "b", "arguments": {"x": 2}}`
	tagged := func(calls ...string) string {
		return "<tool_call>" + strings.Join(calls, "</tool_call><tool_call>") + "</tool_call>"
	}
	for _, c := range []struct {
		expected, given  string
		exact, rightTool float64
	}{
		{"[" + a + "," + b + "]", "[" + b + "," + a + "]", 1, 1},
		{tagged(a, b, c), tagged(c, a, b), 1, 1},
		{tagged(a, b), tagged(c, a), 0, 1},
		{tagged(a, b, b), tagged(b, a, a), 0, 0},
		{tagged(a, b), "no", 0, 0},
	} {
		if got := answerValues(c.expected, c.given, true); got[0] != c.exact || got[3] != c.rightTool || c.exact == 1 && got[1] != 1 {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestBetterNeedsAGainOverTheBaseline(t *testing.T) {
	results := func(answer func(expected string) string) *Results {
		r := &Results{Baseline: "most frequent answer", Measures: answerMeasures}
		for i := range 100 {
			expected := "no"
			if i%10 == 0 {
				expected = "yes"
			}
			given := answer(expected)
			r.Records = append(r.Records, RecordResult{Values: answerValues(expected, given, true), Trivial: trivialValues(expected, "no"), Calls: callsTool(given)})
		}
		return r
	}
	base := results(func(string) string { return `{"tool": "search"}` })
	for want, answer := range map[scorecard.Verdict]func(string) string{
		scorecard.Trivial: func(string) string { return "no" },
		scorecard.Better:  func(expected string) string { return expected },
	} {
		card := results(answer).Card(base)
		if s := card.Scores[0]; s.Conclusion != want || s.Verdict != scorecard.Better || s.Baseline.Value != 0.9 || card.BaseCalls != 100 || card.Calls != 0 {
			t.Errorf("got %+v in %+v, want %q", s, card, want)
		}
	}
}

func TestSearchesAmongOtherDocumentsGetNoVerdict(t *testing.T) {
	results := func(documents int, value float64) *Results {
		return &Results{Measures: searchMeasures[:1], Documents: documents, Records: slices.Repeat([]RecordResult{{Values: []float64{value}}}, 50)}
	}
	if s := results(50, 1).Card(results(400, 0)).Scores[0]; s.Verdict != "" || s.Conclusion != scorecard.Incomparable {
		t.Errorf("got %+v", s)
	}
}

func TestBalancedAccuracyAveragesTheClassesThatOccur(t *testing.T) {
	classes, right := []int{0, 0, 1, 2}, []float64{1, 0, 1, 0}
	of := meanRecall(classes, 3, len(classes), nil, func(i int) float64 { return right[i] })
	if all, some := of([]int{1, 1, 1, 1}), of([]int{1, 3, 2, 0}); all != 0.5 || some != 0.625 {
		t.Errorf("got %v and %v, want 0.5 and 0.625", all, some)
	}
}

func TestTheMeansOfARegressionFollowItsWeights(t *testing.T) {
	results := func(first, second float64) *Results {
		records := []RecordResult{{amounts: []amount{{2, first}}}, {amounts: []amount{{10, second}}}}
		return &Results{Records: records, targets: []string{"cost"}, weights: []float64{3, 1}}
	}
	card := results(1, 5).Card(results(0, 4))
	if m := card.Means[0]; m.Observed != 6 || m.Predicted != 3 || *m.Base != 2 || card.WeightedMeans[0].Observed != 4 {
		t.Errorf("got the means %v and %v", card.Means, card.WeightedMeans)
	}
	const want = "[weighted mean of cost: observed 4, mean prediction 2 (other model: 1)]"
	if got := fmt.Sprint(card.Notes); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
