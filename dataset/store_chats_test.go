package dataset

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// chatLines returns n chats of two turns each, with answers of different lengths.
func chatLines(n int) (file []byte) {
	const turn = `{"role": "user", "content": "hi"}, {"role": "assistant", "content": "hello%s"}`
	for i := range n {
		file = fmt.Appendf(file, `{"messages": [`+turn+", "+turn+"]}\n", strings.Repeat(" you", i%3), strings.Repeat(" bye", i%7))
	}
	return file
}

func chatsOf(t *testing.T, file []byte, length int) *Chats {
	c := newChats()
	c.Path, c.Tokenizer = writeTree(t, map[string][]byte{"train.jsonl": file}), "../internal/data/chat/testdata/model"
	c.SequenceLength, c.KeepOrder = length, true
	return c
}

func TestTheCacheOfChatsHoldsNoPadding(t *testing.T) {
	t.Parallel()
	file, env, size := chatLines(300), Env{CacheDir: t.TempDir()}, 0
	opened(t, chatsOf(t, file, 4096), env)
	must(t, filepath.Walk(env.CacheDir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			size += int(info.Size())
		}
		return err
	}))
	if size > len(file) {
		t.Errorf("the cache has %d bytes for a file of %d", size, len(file))
	}
}

func TestChatsAreTheSameWithAndWithoutPadding(t *testing.T) {
	t.Parallel()
	for _, length := range []int{24, 48, 128} { // all, some and no chats are truncated
		spec := chatsOf(t, chatLines(21), length)
		padded, _ := opened(t, spec, Env{CacheDir: t.TempDir(), Numerics: numerics.V4 + 1})
		compact, _ := opened(t, spec, Env{CacheDir: t.TempDir()})
		if a, b := packedBelow(padded).Encoding, packedBelow(compact).Encoding; a != inFloats || b != inChats {
			t.Errorf("the encodings are %s and %s", a, b)
		}
		if diff := cmp.Diff(readAll(t, padded), readAll(t, compact)); diff != "" {
			t.Errorf("length %d: %s", length, diff)
		}
	}
}

func TestInvalidChatRecordsAreRejected(t *testing.T) {
	t.Parallel()
	for record, want := range map[string]string{"\x02\x03\x03": "more than 2 tokens", "\x02\x81": "token 1 is invalid", "\x14\x03": "token 0 is invalid"} {
		err := readChat(make([]float32, 2), make([]float32, 2), []byte(record), 10)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%x: %v, want %s", record, err, want)
		}
	}
}
