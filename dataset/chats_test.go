package dataset

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// chatModel has a tokenizer of letters, in which <s> is 0, <turn> 1, <end> 2, a line break 4, and a 6.
const chatModel = "../internal/data/chat/testdata/model"

// chatFiles writes files, given as names and contents in turn, to a new directory.
func chatFiles(t *testing.T, files ...string) string {
	t.Helper()
	dir := t.TempDir()
	for f := range slices.Chunk(files, 2) {
		if err := os.WriteFile(filepath.Join(dir, f[0]), []byte(f[1]), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// modelWith returns the directory of a model with the tokenizer of chatModel and the given other files.
func modelWith(t *testing.T, files ...string) string {
	t.Helper()
	tok, err := os.ReadFile(chatModel + "/tokenizer.json")
	if err != nil {
		t.Fatal(err)
	}
	return chatFiles(t, append(files, "tokenizer.json", string(tok))...)
}

func openChats(t *testing.T, c Chats, files ...string) (train, test Dataset, err error) {
	t.Helper()
	c.Path, c.KeepOrder, c.OnBroken, c.SequenceLength = chatFiles(t, files...), true, cmp.Or(c.OnBroken, "fail"), cmp.Or(c.SequenceLength, 8)
	if c.Tokenizer == "" {
		c.Tokenizer = modelWith(t, "config.json", `{"eos_token_id": 2}`)
	}
	train, test, err = Open(t.Context(), &c, Env{CacheDir: t.TempDir()})
	t.Cleanup(func() { Close(train, test) })
	return train, test, err
}

func TestChatsHaveLabelsForTheirAnswersOnly(t *testing.T) {
	t.Parallel()
	train, test, err := openChats(t, Chats{},
		"train.jsonl", `{"prompt": "a\n\na", "completion": "b"}
{"prompt": "aaaaaaa", "completion": "b"}

{"prompt": "aaaa", "completion": "bbbbb", "source": 3}
{"messages": [{"role": "user", "content": "a"}, {"role": "assistant", "content": "bb"}]}`,
		"valid.jsonl", `{"prompt": "", "completion": "c", "source": null, "messages": null}`,
		"test.jsonl", `{"prompt": "", "completion": "d", "source": null, "messages": null}`)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for i := range train.Len() {
		x, y := make([]float32, 8), make([]float32, 8)
		id, err := train.Read(i, x, y)
		got = append(got, fmt.Sprint(id, x, y, Weights(train).Weight(i), err))
	}
	want := []string{
		"0 [0 6 4 4 6 7 -1 -1] [-1 -1 -1 -1 7 2 -1 -1] 2 <nil>",
		"2 [0 6 6 6 6 7 7 -1] [-1 -1 -1 -1 7 7 7 -1] 3 <nil>",
		"3 [0 6 7 7 -1 -1 -1 -1] [-1 7 7 2 -1 -1 -1 -1] 3 <nil>",
		"4 [0 8 -1 -1 -1 -1 -1 -1] [8 2 -1 -1 -1 -1 -1 -1] 2 <nil>",
	}
	if !slices.Equal(got, want) || HeldOut(train) != 1 || test.Len() != 1 {
		t.Errorf("%d validation and %d test samples, and\n%s", HeldOut(train), test.Len(), strings.Join(got, "\n"))
	}
	for _, note := range []string{"truncated to 8 tokens (sequence_length): 1, such as train.jsonl:4", "no answer starts within 8 tokens (sequence_length): 1, such as train.jsonl:2"} {
		if !strings.Contains(fmt.Sprint(Notes(train)), note) {
			t.Errorf("%v, want %s", Notes(train), note)
		}
	}
}

func TestInvalidChatsAreReportedWithTheirLine(t *testing.T) {
	t.Parallel()
	const good = `{"prompt": "a", "completion": "b"}` + "\n"
	for text, want := range map[string]string{
		good + `{"prompt": "a"}`:                    `a.jsonl:2: want either "messages", or both "prompt" and "completion"`,
		good + `{"prompt": "a`:                      "a.jsonl:2: invalid JSON",
		`{"conversations": []}`:                     `a.jsonl:1: the keys are conversations, want either "messages"`,
		"prompt,completion\na,b\n":                  "a.jsonl: the file is not JSON Lines",
		`{"prompt": "aaaaaaaa", "completion": "b"}`: "a.jsonl:1: no answer starts within the first 8 tokens",
	} {
		if _, _, err := openChats(t, Chats{}, "a.jsonl", text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
	train, _, err := openChats(t, Chats{OnBroken: "skip", Tokenizer: modelWith(t)}, "a.jsonl", good+`{"prompt": "a"}`)
	if err != nil || train.Len() != 1 || len(Skipped(train)) != 1 || !strings.Contains(fmt.Sprint(Notes(train)), "lack an end token") {
		t.Errorf("%v, %v", err, Notes(train))
	}
}

func TestLanguageSettingsAreReadAndWrittenAsInTransformers(t *testing.T) {
	t.Parallel()
	older := []string{
		"special_tokens_map.json", `{"bos_token": {"content": "<s>"}, "eos_token": "<eot>"}`,
		"tokenizer_config.json", `{"eos_token": "<end>", "pad_token": null, "chat_template": [{"name": "default", "template": "a"}, {"name": "rag", "template": "b"}]}`,
		"config.json", `{"eos_token_id": 1}`, "generation_config.json", `{"eos_token_id": [3, 2], "top_k": 5}`,
	}
	for template, files := range map[string][]string{"a": older, "c": append([]string{"chat_template.jinja", "c"}, older...)} {
		want := &LanguageSettings{template, map[string]string{"bos_token": "<s>", "eos_token": "<end>"}, []int32{3, 2}, map[string]any{"eos_token_id": []any{3.0, 2.0}, "top_k": 5.0}}
		dir := modelWith(t, files...)
		for range 2 {
			w, err := OpenWindows(dir, 8)
			if err != nil || !reflect.DeepEqual(w.Model, want) || w.EndToken != "<end>" {
				t.Fatalf("%+v, %v", w, err)
			}
			written, err := w.Files()
			if files = nil; err != nil {
				t.Fatal(err)
			}
			for name, text := range written {
				files = append(files, name, string(text))
			}
			dir = chatFiles(t, files...)
		}
	}
	if _, err := OpenWindows(modelWith(t, "config.json", `{"eos_token_id": "2"}`), 8); err == nil || !strings.Contains(err.Error(), "eos_token_id is 2, want a token ID") {
		t.Error(err)
	}
}

func TestSpecialTokensAreNotOutOfVocabulary(t *testing.T) {
	t.Parallel()
	w, err := OpenWindows(chatModel, 8)
	if err != nil || w.Read("<turn>a B<end><end>") != "<turn>a <end><end>" {
		t.Error(w.Read("<turn>a B<end><end>"), err)
	}
}
