package store

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/internal/sanitize"
)

// Closing a file flushes it (close(2)), and no signal ends that wait. If a share hung while the agent had a file open on it,
// the agent could not exit, and every program that it starts would hang when it closes its inherited descriptor. A child
// process therefore writes the file.

// exitReadOnly is the exit code of the child for a file system that is read-only.
const exitReadOnly = 3

// childCommand is the command that runs Child. If it is empty, files are written by this process.
var childCommand []string

// Isolate makes a child process write all later copies in directories. The command receives a path as a further argument, and
// must pass it to Child. Call Isolate at program startup.
func Isolate(command ...string) { childCommand = command }

// Child copies stdin to a new file, and returns an exit code. It prints an empty line for each step, and then the file's hash.
func Child(path string, stdin io.Reader, stdout, stderr io.Writer) int {
	// systemd and a terminal signal all processes at once, and the parent must not take that for a failed copy.
	signal.Ignore(syscall.SIGINT, syscall.SIGTERM)
	hash, err := writeAndHash(context.Background(), path, stdin, func() {
		fmt.Fprintln(stdout) //nolint:errcheck // If the parent is gone, SIGPIPE ends this process.
	})
	if err == nil {
		_, err = fmt.Fprintln(stdout, hash)
	}
	if err == nil {
		return 0
	}
	fmt.Fprintln(stderr, err) //nolint:errcheck // The exit code reports the failure too.
	if errors.Is(err, syscall.EROFS) {
		return exitReadOnly
	}
	return 1
}

// writeFile writes source to a new file, and checks it by reading it back.
func writeFile(ctx context.Context, path string, source Source, onProgress func()) error {
	write := writeAndHash
	if len(childCommand) > 0 {
		write = writeInChild
	}
	hash, err := write(ctx, path, io.NewSectionReader(source.File, 0, source.SizeBytes), onProgress)
	if err == nil && hash != hex.EncodeToString(source.SHA256) {
		return errors.New("the copy differs from the original")
	}
	return err
}

// writeInChild is like writeAndHash in a child process.
func writeInChild(ctx context.Context, path string, content io.Reader, onProgress func()) (hash string, err error) {
	cmd := exec.CommandContext(ctx, childCommand[0], slices.Concat(childCommand[1:], []string{path})...) //nolint:gosec // The command is perch itself.
	var stderr strings.Builder
	cmd.Dir = "/"
	cmd.Stdin = content
	cmd.Stderr = &stderr
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return "", fmt.Errorf("start the process for the copy: %w", err)
	}
	lines := bufio.NewScanner(stdout)
	for lines.Scan() {
		hash = lines.Text()
		onProgress()
	}
	switch err := errors.Join(lines.Err(), cmd.Wait()); {
	case err == nil:
		return hash, nil
	case ctx.Err() != nil:
		return "", context.Cause(ctx)
	case cmd.ProcessState.ExitCode() == exitReadOnly:
		return "", syscall.EROFS
	case stderr.Len() > 0:
		return "", errors.New(sanitize.Message(stderr.String(), maxMessageBytes))
	default:
		return "", fmt.Errorf("run the process for the copy: %w", err)
	}
}

// writeAndHash writes a new file, and returns the SHA-256 hash of what it reads back.
func writeAndHash(ctx context.Context, path string, content io.Reader, onProgress func()) (string, error) {
	err := durable.Create(path, nil, func(file *os.File) error {
		// Each chunk is flushed, because a single flush of the whole file to a slow share would look like a hang.
		return copyInChunks(ctx, file, content, func() error {
			defer onProgress()
			return file.Sync()
		})
	})
	if err != nil {
		return "", err
	}
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close() //nolint:errcheck // The file is only read.
	hash := sha256.New()
	err = copyInChunks(ctx, hash, file, func() error {
		onProgress()
		return nil
	})
	return hex.EncodeToString(hash.Sum(nil)), err
}

// copyInChunks copies r to w, and calls afterChunk after each full chunk.
func copyInChunks(ctx context.Context, w io.Writer, r io.Reader, afterChunk func() error) error {
	for {
		_, err := io.CopyN(w, NewContextReader(ctx, r), chunkBytes)
		if err == io.EOF { //nolint:errorlint // CopyN returns io.EOF itself.
			return nil
		}
		if err == nil {
			err = afterChunk()
		}
		if err != nil {
			return err
		}
	}
}
