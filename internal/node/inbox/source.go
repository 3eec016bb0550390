package inbox

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/data/levels"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// A Source passes a request to [Store.Answer] on the writer's machine. An error means that it cannot reach that now.
type Source func(ctx context.Context, request string) ([]byte, error)

// The requests. An empty answer to the first two says that the writer has deleted a block.
const (
	askOutlines = "outlines/" // and a batch; the answer is JSON
	askValues   = "values/"   // and the block, offset and length of each piece, with commas; the answer is packed
	askProgram  = "program/"  // and its hash
)

// A request for values is short, since the other calls on a client's connection wait for it. Several are on their way
// at a time, so that packing, sending and unpacking overlap.
const (
	mostValueBytes = 2 << 20
	mostPieces     = 256
	mostRequests   = 4
)

func (s Source) outlines(ctx context.Context, number uint64) (all []outline, err error) {
	answer, err := s(ctx, fmt.Sprint(askOutlines, number))
	switch {
	case err != nil:
		return nil, err
	case len(answer) == 0:
		return nil, batches.ErrDeleted
	}
	if err := json.Unmarshal(answer, &all); err != nil {
		return nil, fmt.Errorf("decoding the blocks from batch %d on: %w", number, err)
	}
	return all, nil
}

func (s Source) program(ctx context.Context, name batches.Hash) ([]byte, error) {
	return s(ctx, fmt.Sprintf("%s%x", askProgram, name))
}

func (s Source) values(ctx context.Context, pieces []piece) error {
	requests := group(pieces)
	return parallel.Workers(ctx, min(len(requests), mostRequests), func(ctx context.Context, rank int) (err error) {
		for i := rank; err == nil && i < len(requests); i += mostRequests {
			err = s.request(ctx, requests[i])
		}
		return err
	})
}

// group distributes pieces over requests, and splits the long ones.
func group(pieces []piece) (requests [][]piece) {
	room := 0 // in the last request
	for _, p := range pieces {
		offset := p.offset
		for data := range slices.Chunk(p.data, mostValueBytes) {
			if len(data) > room || len(requests[len(requests)-1]) == mostPieces {
				requests, room = append(requests, nil), mostValueBytes
			}
			last := &requests[len(requests)-1]
			*last = append(*last, piece{p.block, offset, data})
			offset, room = offset+int64(len(data)), room-len(data)
		}
	}
	return requests
}

// request fills the pieces of one request.
func (s Source) request(ctx context.Context, pieces []piece) error {
	var fields []string
	for _, p := range pieces {
		fields = append(fields, fmt.Sprintf("%d-%d-%d", p.block, p.offset, len(p.data)))
	}
	packed, err := s(ctx, askValues+strings.Join(fields, ","))
	if err == nil && len(packed) == 0 {
		return batches.ErrDeleted
	}
	for i := 0; err == nil && i < len(pieces); i++ {
		packed, err = levels.Unpack(pieces[i].data, packed)
	}
	return err
}

// Answer answers a request of a Source.
func (s *Store) Answer(ctx context.Context, request string) (answer []byte, err error) {
	switch kind, argument, _ := strings.Cut(request, "/"); kind + "/" {
	case askOutlines:
		answer, err = s.answerOutlines(ctx, argument)
	case askValues:
		answer, err = s.answerValues(ctx, argument)
	case askProgram:
		var name batches.Hash
		if err = name.UnmarshalText([]byte(argument)); err == nil {
			answer, err = s.program(ctx, name)
		}
	default:
		err = fmt.Errorf("invalid request for %q of the feed", kind)
	}
	if errors.Is(err, batches.ErrDeleted) {
		return nil, nil
	}
	return answer, err
}

// answerOutlines names no block before that is on the disk. After a power failure, the writer could otherwise give new
// batches the numbers of batches that other machines have trained on.
func (s *Store) answerOutlines(ctx context.Context, digits string) ([]byte, error) {
	number, err := strconv.ParseUint(digits, 10, 64)
	if err != nil {
		return nil, err
	}
	all, err := s.outlines(ctx, number)
	if err != nil {
		return nil, err
	}
	if err := s.makeDurable(all); err != nil {
		return nil, err
	}
	return json.Marshal(all)
}

// makeDurable syncs those of some consecutive blocks that no earlier call has.
func (s *Store) makeDurable(blocks []outline) error {
	d := &s.durable
	d.Lock()
	defer d.Unlock()
	isDurable := func(o outline) bool { return d.from <= o.First && o.First < d.end }
	if blocks = slices.DeleteFunc(slices.Clone(blocks), isDurable); len(blocks) == 0 {
		return nil
	}
	for _, o := range blocks {
		f, err := files.OpenStoredFile(o.Path, os.O_RDWR, 0)
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			return err
		}
	}
	if err := files.SyncDir(s.dir); err != nil {
		return err
	}
	if blocks[0].First != d.end {
		d.from = blocks[0].First
	}
	d.end, _ = blocks[len(blocks)-1].end() // if that is unknown, the block is synced again
	return nil
}

// A packing is the memory for one answer with values.
type packing struct {
	levels.Packer
	values [mostValueBytes]byte
}

func (s *Store) answerValues(ctx context.Context, list string) (answer []byte, err error) {
	p, _ := s.packings.Get().(*packing)
	if p == nil {
		p = new(packing)
	}
	defer s.packings.Put(p)

	var pieces []piece
	room := p.values[:]
	for field := range strings.SplitSeq(list, ",") {
		var next piece
		var length int
		_, err := fmt.Sscanf(field, "%d-%d-%d", &next.block, &next.offset, &length)
		if err != nil || length < 1 || length > len(room) || len(pieces) == mostPieces {
			return nil, fmt.Errorf("invalid request for the values %q of the feed", field)
		}
		next.data, room = room[:length], room[length:]
		pieces = append(pieces, next)
	}
	if err := s.values(ctx, pieces); err != nil {
		return nil, err
	}
	answer = make([]byte, 0, (len(p.values)-len(room))/3)
	for _, piece := range pieces {
		answer = p.Append(answer, piece.data)
	}
	return answer, nil
}
