package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTheFirstJobOfQwen35AdaptsAllProjections(t *testing.T) {
	t.Parallel()
	s, dir := newSession(t), t.TempDir()
	model, run, adapter := filepath.Join(dir, "model"), filepath.Join(dir, "run"), filepath.Join(dir, "adapter")
	check(t, os.CopyFS(model, os.DirFS("../../internal/family/testdata/qwen3_5")))
	writeFile(t, model, "chat_template.jinja", "{% for m in messages %}{{ m.content + eos_token }}{% endfor %}")
	chats := writeFile(t, dir, "chats.jsonl", `{"prompt": "good", "completion": "the"}`+"\n"+`{"prompt": "good soup", "completion": "fine"}`)
	s.run("train", chats, "--from", model, "-o", filepath.Join(dir, "job.yaml"), "--dir", run, "--threads", "1", "--http", "off")
	s.run("export", run, adapter, "--adapter")
	config, err := os.ReadFile(filepath.Join(adapter, "adapter_config.json"))
	check(t, err)
	for _, module := range []string{"in_proj_qkv", "in_proj_z", "in_proj_a", "in_proj_b", "out_proj", "q_proj", "down_proj"} {
		if !strings.Contains(string(config), "."+module+`"`) {
			t.Errorf("%s has no adapter in %s", module, config)
		}
	}
	answer := func(model string) string {
		return s.run("generate", model, "--chat", "good", "--temperature", "0", "--max-tokens", "12")
	}
	if tuned, merged, base := answer(run), answer(adapter), answer(model); tuned != merged || tuned == base {
		t.Errorf("the run answers %q, its adapter %q and its base %q", tuned, merged, base)
	}
}
