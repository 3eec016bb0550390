package dataset

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/data/chat"
	reader "github.com/dlnode/dlnode/internal/data/table"
	"github.com/dlnode/dlnode/internal/data/tokenizer"
)

// skippingChats opens JSON Lines for chatModel, and skips invalid records.
func skippingChats(t *testing.T, lines string, version int) Dataset {
	c := newChats()
	c.Path = filepath.Join(writeTree(t, map[string][]byte{"chats.jsonl": []byte(lines)}), "chats.jsonl")
	c.Tokenizer, c.SequenceLength, c.OnBroken = chatModel, 64, "skip"
	d, _ := opened(t, c, Env{CacheDir: t.TempDir(), Numerics: version})
	return d
}

func chatWithSystem(prompt string) string {
	return `{"system": "` + prompt + `", "prompt": "a", "completion": "b"}` + "\n"
}

func TestTheSystemPromptOfNearlyAllChatsIsKept(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		others, version int
		want            string
		warns           bool
	}{{0, 0, "brief", false}, {1, 0, "brief", true}, {2, 0, "", false}, {1, 5, "", false}} {
		d := skippingChats(t, strings.Repeat(chatWithSystem("brief"), 9)+strings.Repeat(chatWithSystem("brief "), c.others), c.version)
		got, notes := d.Info().Preprocess.Windows.Model.System, fmt.Sprint(Notes(d))
		if got != c.want || strings.Contains(notes, `chats.jsonl:10 with "brief "`) != c.warns {
			t.Errorf("%+v: got %q and %s", c, got, notes)
		}
	}
}

func TestChatsWithSpecialOrUnknownTokensAreReported(t *testing.T) {
	t.Parallel()
	dir := writeTree(t, map[string][]byte{
		"chats.csv":       []byte("prompt,completion\na,a\na [MASK] ,a\na อร่อย ,a\n"),
		"model/vocab.txt": []byte("[PAD]\n[UNK]\n[CLS]\n[SEP]\n[MASK]\na\n##a\n"),
	})
	c := newChats()
	c.Path, c.Tokenizer = "chats.csv", "model"
	d, _ := opened(t, c, Env{Dir: dir, CacheDir: t.TempDir()})
	for _, want := range []string{"[MASK], which the model does not read as text: 1, such as chats.csv:3", "their language): 1, such as chats.csv:4"} {
		if got := fmt.Sprint(Notes(d)); !strings.Contains(got, want) {
			t.Errorf("got %s, want %q", got, want)
		}
	}
}

func TestHugeChatsAreRejectedByTheirLimit(t *testing.T) {
	t.Parallel()
	turns := `{"history": [` + strings.Repeat(`["a", "b"], `, 499) + `["a", "b"]], "prompt": "a", "completion": "b"}`
	for want, line := range map[string]string{
		"1002 messages, the limit is 1000": turns,
		"limit of 16 MiB per row":          chatWithSystem(strings.Repeat("a", reader.MaxRow)),
	} {
		if got := SkippedText(skippingChats(t, chatWithSystem("a")+line, 0)); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if got := SkippedText(skippingChats(t, chatWithSystem("a")+turns, 5)); got != "" {
		t.Errorf("numerics version 5: %s", got)
	}
}

// thinkingChats opens a file with the given content, for a model whose prompts open a think block.
func thinkingChats(t *testing.T, spec *Chats, content string, version int) Dataset {
	const template = "{% for m in messages %}{{ m.content.split('</think>')[-1] }}:{% endfor %}{% if add_generation_prompt %}<think>\n{% endif %}"
	model := &Windows{Tokenizer: tokenizer.Bytes(), Length: 64, Model: &LanguageSettings{Template: template}}
	dir := writeTree(t, map[string][]byte{spec.Path: []byte(content)})
	d, _ := opened(t, spec, Env{Dir: dir, CacheDir: t.TempDir(), Numerics: version, Fitted: &Preprocessing{Preprocess: &Preprocess{Windows: model}}})
	return d
}

func TestMarksOfAnswersFollowTheNumericsVersion(t *testing.T) {
	t.Parallel()
	const chat = `{"messages": [{"role": "user", "content": "a"}, {"role": "assistant", "content": "X", %s},` +
		` {"role": "user", "content": "b"}, {"role": "assistant", "content": "Y"}]}`
	for _, c := range []struct {
		mark    string
		version int
		trained bool
	}{
		{`"loss": true`, 0, true},
		{`"loss": false`, 0, false},
		{`"loss": false`, 9, true},
		{`"weight": 0`, 0, true},
		{`"weight": 0`, 9, false},
	} {
		spec := newChats()
		spec.Path, spec.Ignore = "chats.jsonl", &[]string{"messages.weight"}
		model := &Preprocess{Windows: &Windows{Tokenizer: tokenizer.Bytes(), Length: 64, Model: &LanguageSettings{
			Template: "{% for m in messages %}{{ m.content }}:{% endfor %}",
		}}}
		dir := writeTree(t, map[string][]byte{spec.Path: fmt.Appendf(nil, chat, c.mark)})
		env := Env{Dir: dir, CacheDir: t.TempDir(), Numerics: c.version, Fitted: &Preprocessing{Preprocess: model}}
		d, _ := opened(t, spec, env)
		x, labels := make([]float32, d.Info().InputLen()), make([]float32, d.Info().Target)
		if _, err := ReadContext(t.Context(), d, 0, x, labels); err != nil {
			t.Fatal(err)
		}
		if slices.Contains(labels, 'X') != c.trained || !slices.Contains(labels, 'Y') {
			t.Errorf("%+v: the labels are %v", c, labels)
		}
	}
}

func TestTheLongestChatIsMeasuredBeyondItsTruncation(t *testing.T) {
	t.Parallel()
	turn := `{"role": "user", "content": "a"}, {"role": "assistant", "content": "` + strings.Repeat("b", 37) + `"}` // 40 tokens
	for _, length := range []int{30, 200} {
		spec := newChats()
		spec.Path, spec.SequenceLength = "chats.jsonl", length
		if notes := fmt.Sprint(Notes(thinkingChats(t, spec, `{"messages": [`+turn+","+turn+`]}`, 0))); !strings.Contains(notes, "the longest has 99 tokens") {
			t.Errorf("sequence_length %d: %s", length, notes)
		}
	}
}

func TestTheChoiceOfThinkingFollowsTheJobOrElseTheData(t *testing.T) {
	t.Parallel()
	const on, off = "a:<think>\n", "a:<think>\n\n</think>\n\n"
	for _, c := range []struct {
		stated, answer string
		version        int
		prompt, note   string
	}{
		{"", "b", 0, off, "to keep that ability"}, {"", "<think>so</think>b", 0, on, ""},
		{"on", "b", 0, on, "no answer has reasoning"}, {"off", "<think>so</think>b", 0, off, "set thinking: on under data.chats"},
		{"", "b\na,c\na,<think>so</think>d", 0, off, "1 of 3 chats have reasoning"},
		{"", "b\na,<think>so</think>c\na,<think>so</think>d", 0, on, "1 of 3 chats have no reasoning"},
		{"", "b", 7, "a:", ""}, {"off", "b", 7, off, ""},
	} {
		spec := newChats()
		spec.Path, spec.Thinking = "chats.csv", c.stated
		d := thinkingChats(t, spec, "prompt,completion\na,"+c.answer, c.version)
		model := d.Info().Preprocess.Windows
		x, y := make([]float32, spec.SequenceLength), make([]float32, spec.SequenceLength)
		_, errRead := d.Read(0, x, y)
		asked, errAsk := model.Ask([]byte(`[{"role": "user", "content": "a"}]`))
		if err := errors.Join(errRead, errAsk); err != nil {
			t.Fatal(err)
		}
		trained, served := model.Tokenizer.DecodeAll(chat.Turns(x, y)[0].Prompt), model.Tokenizer.DecodeAll(asked)
		if trained != c.prompt || c.version == 0 && served != trained || !strings.Contains(fmt.Sprint(Notes(d)), c.note) {
			t.Errorf("%+v: trained after %q, and asked with %q; notes: %v", c, trained, served, Notes(d))
		}
	}
}
