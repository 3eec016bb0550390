package feed

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"
)

func TestOnlyAWriterThatHasWaitedIsAnsweredAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, out := io.Pipe()
		go func() {
			defer out.Close()
			delays := []time.Duration{patience / 2, time.Second, time.Second, time.Millisecond}
			for i, text := range []string{"a\n", "b", "\n", "c\n"} {
				fmt.Fprint(out, text)
				time.Sleep(delays[i])
			}
		}()
		var read strings.Builder
		var got []string
		began := time.Now()
		_, err := io.Copy(&read, NewReader(in, func() error {
			got = append(got, fmt.Sprint(&read, time.Since(began)))
			return nil
		}))
		if want := []string{"a\nb\n 1.3s", "a\nb\nc\n 2.1s"}; err != nil || !slices.Equal(got, want) {
			t.Errorf("got the flushes %q and %v, want %q", got, err, want)
		}
	})
}

func TestAHeadEndsWithALineThatHasContent(t *testing.T) {
	for text, want := range map[string]string{"": "", "a\nb": "a\n", "\n[\n{\nb": "\n[\n{\n", "1234567": "123456"} {
		if got := Head(bufio.NewReader(iotest.OneByteReader(strings.NewReader(text))), 6); string(got) != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
