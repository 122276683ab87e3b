package manual

import (
	"fmt"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// cleanupComment marks a command that is meant to run whatever has happened before it.
const cleanupComment = "even after a failure"

// CheckChain returns an error if a shell into which a script is pasted would go on after one of its commands has failed. Such a
// shell has no set -e, so commands must be joined with &&, or be in a final subshell that begins with it. Only the last command
// of a pipeline counts.
func CheckChain(script string) error {
	file, err := syntax.NewParser(syntax.KeepComments(true)).Parse(strings.NewReader(script), "")
	if err != nil {
		return err
	}
	if ignored := findIgnoredFailure(file.Stmts, false, true); ignored != nil {
		line, _, _ := strings.Cut(script[ignored.Pos().Offset():ignored.End().Offset()], "\n")
		return fmt.Errorf("the shell goes on after a failure of %q", line)
	}
	return nil
}

// findIgnoredFailure returns a statement of a list after whose failure the shell goes on, or nil. hasErrexit is true if set -e is
// in effect, and allowsErrexit is false in a place where the shell ignores that option (bash(1), "set").
func findIgnoredFailure(list []*syntax.Stmt, hasErrexit, allowsErrexit bool) *syntax.Stmt {
	for i, statement := range list {
		isLast := !slices.ContainsFunc(list[i+1:], func(next *syntax.Stmt) bool { return !isCleanup(next) })
		if !isLast && canFail(statement) && (!hasErrexit || isAndList(statement)) {
			return statement
		}
		if ignored := findIgnoredFailureIn(statement, hasErrexit, allowsErrexit); ignored != nil {
			return ignored
		}
	}
	return nil
}

// findIgnoredFailureIn is like findIgnoredFailure for the parts of one statement.
func findIgnoredFailureIn(statement *syntax.Stmt, hasErrexit, allowsErrexit bool) *syntax.Stmt {
	switch command := statement.Cmd.(type) {
	case *syntax.BinaryCmd:
		if isAndList(command.X) && command.Op == syntax.OrStmt && !isCall(command.Y, "exit") {
			return statement
		}
		if ignored := findIgnoredFailureIn(command.X, false, false); ignored != nil {
			return ignored
		}
		return findIgnoredFailureIn(command.Y, hasErrexit, allowsErrexit)
	case *syntax.Subshell:
		if len(command.Stmts) > 0 && setsErrexit(command.Stmts[0]) {
			return findIgnoredFailure(command.Stmts[1:], allowsErrexit, allowsErrexit)
		}
		return findIgnoredFailure(command.Stmts, hasErrexit, allowsErrexit)
	case *syntax.Block:
		return findIgnoredFailure(command.Stmts, hasErrexit, allowsErrexit)
	case *syntax.ForClause:
		if len(command.Do) == 1 && isRetry(command.Do[0]) {
			return nil
		}
		// The next iteration follows the last statement.
		return findIgnoredFailure(append(slices.Clone(command.Do), &syntax.Stmt{}), hasErrexit, allowsErrexit)
	}
	return nil
}

func isAndList(statement *syntax.Stmt) bool {
	command, isBinary := statement.Cmd.(*syntax.BinaryCmd)
	return isBinary && command.Op == syntax.AndStmt
}

// isRetry reports whether the body of a loop ends it after the first success. The loop then fails if every attempt does.
func isRetry(statement *syntax.Stmt) bool {
	command, isBinary := statement.Cmd.(*syntax.BinaryCmd)
	return isBinary && command.Op == syntax.AndStmt && isCall(command.Y, "break")
}

// canFail reports whether a statement runs a program, and does not end the shell if that fails.
func canFail(statement *syntax.Stmt) bool {
	switch command := statement.Cmd.(type) {
	case *syntax.BinaryCmd:
		return command.Op != syntax.OrStmt || !isCall(command.Y, "exit")
	case *syntax.CallExpr:
		return len(command.Args) > 0 || hasSubstitution(command)
	case *syntax.DeclClause:
		return hasSubstitution(command)
	}
	return true
}

func hasSubstitution(root syntax.Node) bool {
	for node := range syntax.Preorder(root) {
		if _, isSubstitution := node.(*syntax.CmdSubst); isSubstitution {
			return true
		}
	}
	return false
}

func isCall(statement *syntax.Stmt, name string) bool {
	call, ok := statement.Cmd.(*syntax.CallExpr)
	return ok && len(call.Args) > 0 && call.Args[0].Lit() == name
}

func setsErrexit(statement *syntax.Stmt) bool {
	call, ok := statement.Cmd.(*syntax.CallExpr)
	return ok && len(call.Args) > 1 && call.Args[0].Lit() == "set" && strings.HasPrefix(call.Args[1].Lit(), "-e")
}

func isCleanup(statement *syntax.Stmt) bool {
	return slices.ContainsFunc(statement.Comments, func(c syntax.Comment) bool { return strings.TrimSpace(c.Text) == cleanupComment })
}
