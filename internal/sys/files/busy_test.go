package files

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestAFileIsReplacedWhileAReaderBrieflyHoldsIt(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a")
	reader, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	closed := make(chan error)
	time.AfterFunc(100*time.Millisecond, func() { closed <- reader.Close() })
	if err := errors.Join(Replace(path, []byte("new")), <-closed); err != nil {
		t.Error(err)
	}
}

func TestAFileThatStaysOpenIsReportedAsBusy(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "a"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := Remove(f.Name()); errors.Is(err, ErrBusy) != openFilesAreBusy || IgnoreBusy(err) != nil {
		t.Errorf("the error is %v", err)
	}
}

func TestARenameOntoADirectoryFindsThatItExists(t *testing.T) {
	if err := Rename(t.TempDir(), t.TempDir()); !errors.Is(err, fs.ErrExist) {
		t.Errorf("the error is %v", err)
	}
}

func TestAScratchFileDisappears(t *testing.T) {
	dir := t.TempDir()
	f, err := Scratch(dir)
	if err != nil {
		t.Fatal(err)
	}
	got := make([]byte, 4)
	_, errWrite := f.WriteString("text")
	_, errRead := f.ReadAt(got, 0)
	if err := errors.Join(errWrite, errRead, f.Close()); err != nil || string(got) != "text" {
		t.Errorf("read %q, %v", got, err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("%v are left, %v", left, err)
	}
}
