package tokenizer

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// fileNames are the names of tokenizer files in a model directory.
var fileNames = []string{"tokenizer.json", "vocab.txt"}

// Open reads a tokenizer file, or the tokenizer in a model directory.
func Open(path string) (*Tokenizer, error) {
	content, err := read(path)
	if err != nil {
		return nil, fmt.Errorf("tokenizer: %w", err)
	}
	t, err := parse(content)
	if err != nil {
		return nil, fmt.Errorf("tokenizer: %s: %w", path, err)
	}
	return t, nil
}

func read(path string) (content []byte, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() // only read from
	info, err := f.Stat()
	switch {
	case err != nil:
		return nil, err
	case info.IsDir():
		for _, name := range fileNames {
			if content, err := read(filepath.Join(path, name)); !os.IsNotExist(err) {
				return content, err
			}
		}
		return nil, fmt.Errorf("%s has neither %s nor %s", path, fileNames[0], fileNames[1])
	case info.Size() > MaxFile:
		return nil, fmt.Errorf("%s: %w", path, tooLong(info.Size()))
	}
	return io.ReadAll(io.LimitReader(f, MaxFile+1)) // a device or pipe may be longer than its reported size
}

func tooLong(size int64) error { return fmt.Errorf("size is %d bytes, the limit is %d", size, MaxFile) }
