package etcdcmd

import (
	"bufio"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/operator"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/control"
)

// maxLineBytes limits a line that may quote a backup or another member.
const maxLineBytes = 4 << 10

// planFlags holds the flags of the commands that show a plan and ask before they carry it out.
type planFlags struct{ isDryRun, isAgreed bool }

func (f *planFlags) addTo(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.isDryRun, "dry-run", false, "check and show the plan, but change nothing")
	cmd.Flags().BoolVarP(&f.isAgreed, "yes", "y", false, "do not ask for confirmation")
}

// console is a command's terminal. Failed writes are ignored: a lost connection must not stop a restore.
type console struct {
	ctx      context.Context //nolint:containedctx // It ends a question when the command is interrupted.
	fields   *terminal.FieldWriter
	answers  *bufio.Reader
	isAgreed bool
}

func (f planFlags) newConsole(cmd *cobra.Command) *console {
	return &console{
		ctx:      cmd.Context(),
		fields:   terminal.NewFieldWriter(cmd.OutOrStdout(), 0, ""),
		answers:  bufio.NewReader(cmd.InOrStdin()),
		isAgreed: f.isAgreed,
	}
}

func (f planFlags) newOperator(c *console) operator.Operator {
	return operator.Operator{Console: c, IsDryRun: f.isDryRun}
}

func (c *console) PrintField(label, text string) {
	c.fields.PrintField(label, sanitize.Message(text, maxLineBytes))
}

func (c *console) Reportf(format string, args ...any) {
	for line := range strings.SplitSeq(fmt.Sprintf(format, args...), "\n") {
		text := strings.TrimLeft(line, " ")
		c.fields.Printf("%s%s\n", line[:len(line)-len(text)], sanitize.Message(text, maxLineBytes))
	}
}

func (c *console) Confirm(question string) error {
	if c.isAgreed {
		return nil
	}
	c.fields.Printf("\n%s [y/N] ", question)
	answer := make(chan string, 1)
	go func() { // A read cannot be canceled. After an interrupt, it ends with the process.
		line, _ := c.answers.ReadString('\n')
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case text := <-answer:
		if text == "y" || text == "yes" {
			return nil
		}
	case <-c.ctx.Done():
	}
	c.fields.Printf("\n")
	return &control.ConflictError{Reason: "not confirmed, so this step changed nothing; in a script, pass --yes"}
}
