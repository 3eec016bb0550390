package deltalog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/dlnode/dlnode/internal/data/table"
)

// readCheckpoint passes the actions of a Parquet checkpoint to apply. Each kind of action is a column.
func readCheckpoint(ctx context.Context, in io.Reader, apply func(action) error) (err error) {
	stream := table.NewStream(ctx, in, os.TempDir(), table.Options{JSONFields: true})
	defer func() { err = errors.Join(err, stream.Close()) }()
	for {
		block, err := stream.Next(ctx)
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		if err := errors.Join(readBlock(block, apply), block.Close()); err != nil {
			return err
		}
	}
}

func readBlock(block *table.Table, apply func(action) error) (err error) {
	if broken, n := block.Broken(); n > 0 {
		return fmt.Errorf("row %d: %w", broken[0].Line, broken[0].Err)
	}
	var fields [][]byte
	for row := range block.Len() {
		if fields, err = block.Row(row, fields); err != nil {
			return err
		}
		a, err := actionOf(block.Columns(), fields)
		if err == nil {
			err = apply(a)
		}
		if err != nil {
			return fmt.Errorf("row %d: %w", block.Line(row), err)
		}
	}
	return nil
}

// actionOf decodes a row of a checkpoint. It omits remove, which there only records files that may be vacuumed.
func actionOf(columns []string, fields [][]byte) (a action, err error) {
	targets := map[string]any{"add": &a.Add, "sidecar": &a.Sidecar, "metaData": &a.Metadata, "protocol": &a.Protocol}
	for i, name := range columns {
		if target := targets[name]; target != nil && len(fields[i]) > 0 {
			err = errors.Join(err, json.Unmarshal(fields[i], target))
		}
	}
	return a, err
}
