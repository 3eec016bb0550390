package weights

import (
	"errors"
	"fmt"
	"io"
)

// Before version 1.6, torch.save wrote a sequence of pickles followed by the data:
//
//	magic   version   system   object   storage keys   for each key: element count (8 bytes), elements

// torchMagic is the first pickle: the number 0x1950a86a20f9469cfc6c.
const torchMagic = "\x80\x02\x8a\x0a\x6c\xfc\x9c\x46\xf9\x20\x6a\xa8\x50\x19."

// listOldTorch returns the tensors of such a file.
func listOldTorch(r io.ReaderAt, size int64) ([]Tensor, error) {
	code := make([]byte, min(size, maxPickle))
	if _, err := r.ReadAt(code, 0); err != nil && err != io.EOF {
		return nil, err
	}
	p, storages := newTorchPickle(code), map[string]storage{}
	p.persistent = func(id any) (any, error) {
		s, err := openStorage(id)
		storages[s.key] = s
		return s, err
	}
	var objects [5]any
	for i := range objects {
		var err error
		if objects[i], err = p.run(); err != nil {
			return nil, err
		}
	}
	system, _ := objects[2].(*dict)
	keys, ok := objects[4].(*list)
	if system == nil || !ok {
		return nil, errors.New("the file is corrupt: the system information or the list of storages is missing")
	}
	all, err := tensorsOf(objects[3])
	if err != nil {
		return nil, err
	}
	places, err := locateStorages(r, size, int64(p.at), keys.items, storages)
	if err != nil {
		return nil, err
	}
	for i, t := range all {
		place, ok := places[t.data.source.(storage).key]
		if !ok {
			return nil, fmt.Errorf("tensor %s: its storage is missing from the file", t.Name)
		}
		all[i].data.source, all[i].data.big = place, isBigEndian(system)
	}
	return all, nil
}

func isBigEndian(system *dict) bool {
	for i, key := range system.keys {
		if key == "little_endian" {
			return system.values[i] == false
		}
	}
	return false
}

// locateStorages returns the position of each storage by key. The first one starts at byte at.
func locateStorages(r io.ReaderAt, size, at int64, keys []any, storages map[string]storage) (map[string]section, error) {
	places := map[string]section{}
	for _, key := range keys {
		text, isText := key.(string)
		s, ok := storages[text]
		if _, twice := places[text]; !isText || !ok || twice {
			return nil, fmt.Errorf("the file is corrupt: storage %.40q is unused or listed twice", text)
		}
		if at += 8 + int64(s.n)*int64(s.kind.Size); at > size {
			return nil, fmt.Errorf("the file is truncated: %d of %d bytes are missing; copy it again", at-size, at)
		}
		places[text] = section{r, at - int64(s.n)*int64(s.kind.Size)}
	}
	return places, nil
}
