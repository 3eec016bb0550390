package main

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/evaluate"
)

// tinyChatModel copies the tiny Llama to a directory, with a chat template.
func tinyChatModel(t *testing.T, dir string) string {
	model := filepath.Join(dir, "llama")
	check(t, os.CopyFS(model, os.DirFS("../../internal/family/testdata/llama")))
	writeFile(t, model, "chat_template.jinja", "{% for m in messages %}{{ m.content + eos_token }}{% endfor %}")
	return model
}

// untrainEndToken makes the embedding of token 0 of the tiny Llama equal to that of five tokens that the chats lack.
func untrainEndToken(t *testing.T, path string) {
	const rowBytes = 8 * 4
	file, err := os.ReadFile(path)
	check(t, err)
	data := 8 + int(binary.LittleEndian.Uint64(file))
	var header map[string]struct {
		Offsets []int `json:"data_offsets"`
	}
	check(t, json.Unmarshal(file[8:data], &header))
	table := file[data+header["model.embed_tokens.weight"].Offsets[0]:]
	for _, id := range []int{2, 3, 6, 22, 23} {
		copy(table[id*rowBytes:], table[:rowBytes])
	}
	check(t, os.WriteFile(path, file, 0o644))
}

func TestAModelWithUntrainedTokensKeepsAdamW(t *testing.T) {
	t.Parallel()
	s, dir := newSession(t), t.TempDir()
	model := tinyChatModel(t, dir)
	var lines strings.Builder
	for i := range 450 {
		fmt.Fprintf(&lines, `{"prompt": "%d good", "completion": "the"}`+"\n", i)
	}
	chats := writeFile(t, dir, "chats.jsonl", lines.String())
	want := func(optimizer string) {
		t.Helper()
		if text := s.run("init", chats, "--from", model, "-o", "-"); !strings.Contains(text, "{"+optimizer+":") {
			t.Errorf("the optimizer is not %s:\n%s", optimizer, text)
		}
	}
	want("whitened_muon")
	untrainEndToken(t, filepath.Join(model, "model.safetensors"))
	want("adamw")
}

func TestABaseModelLearnsToStop(t *testing.T) {
	t.Parallel()
	s, dir := newSession(t), t.TempDir()
	model := tinyChatModel(t, dir)
	chats := writeFile(t, dir, "chats.jsonl", strings.Repeat(`{"prompt": "good", "completion": "the"}`+"\n", 4))
	if text := s.run("init", chats, "--from", model, "-o", "-"); strings.Contains(text, "trainable_token_indices") {
		t.Errorf("the job trains a token that the model knows:\n%s", text)
	}
	untrainEndToken(t, filepath.Join(model, "model.safetensors"))
	text := s.run("init", chats, "--from", model, "--learning-rate", "0.04", "--epochs", "80", "-o", "-")
	for name, job := range map[string]string{"tokens": text, "frozen": strings.Replace(text, "trainable_token_indices: [0]", "", 1)} {
		run := filepath.Join(dir, name)
		s.run("train", writeFile(t, dir, name+".yaml", job), "--dir", run, "--threads", "1", "--http", "off")
		var result evaluate.Result
		check(t, json.Unmarshal([]byte(s.run("eval", run, "--json", "--records", "0")), &result)) // greedy decoding would break the tie in favor of the end token
		a, frozen := result.Assessment, name == "frozen"                                          // among six equal rows, the end token can't have more than a sixth
		warned := strings.Contains(strings.Join(a.Warnings, ""), "may not stop")
		if p := a.Comparisons[0].Model; warned != frozen || frozen && p > 0.167 || !frozen && p < 0.5 {
			t.Errorf("%s: %v", name, a)
		}
	}
	if got := s.run("generate", filepath.Join(dir, "tokens"), "--chat", "good", "--temperature", "0", "--json"); !strings.Contains(got, `"finish_reason":"stop"`) {
		t.Errorf("generate prints %s", got)
	}
}

func TestGenerateUsesTheSystemPromptOfTraining(t *testing.T) {
	t.Parallel()
	s, dir := newSession(t), t.TempDir()
	chats := writeFile(t, dir, "chats.jsonl", `{"prompt": [{"role": "system", "content": "the soup"}, {"role": "user", "content": "good"}], "completion": "the"}`)
	s.run("train", chats, "--from", tinyChatModel(t, dir), "-o", filepath.Join(dir, "job.yaml"), "--dir", filepath.Join(dir, "run"), "--threads", "1", "--http", "off")
	s.run("export", filepath.Join(dir, "run"), filepath.Join(dir, "tuned"))
	ask := func(model string, flags ...string) (all string) {
		for _, seed := range []string{"1", "2", "3"} {
			all += s.run(append([]string{"generate", filepath.Join(dir, model), "--chat", "good", "--temperature", "1", "--max-tokens", "40", "--seed", seed}, flags...)...)
		}
		return all
	}
	if got, same, other := ask("run"), ask("run", "--system", "the soup"), ask("run", "--system", "bad"); got != same || got == other || got != ask("tuned") {
		t.Errorf("without --system %q, with that of training %q, with another %q, exported %q", got, same, other, ask("tuned"))
	}
}
