#!/bin/sh
# Usage: packaging/describe.sh. Prints the version of this source tree, which needs neither tags nor a Git repository.
# cmd/perch/VERSION names the release that the tree is, or leads to. Tags of other releases are ignored.
#
#   v1.2.3-dev.230.gabc   commit number 230, before the first tag of that release
#   v1.2.3-dev.0          the same, without a Git repository
#   v1.2.3-rc.1, v1.2.3   a tagged commit
#   v1.2.3-4-gabc         four commits after the tag
#
# Uncommitted changes add the suffix -dirty.
set -eu
cd "$(dirname "$0")/.."
release=$(cat cmd/perch/VERSION)
# A source archive may have been extracted inside another repository.
if [ ! -e .git ]; then
  echo "$release-dev.0"
  exit
fi
described=$(git describe --tags --always --dirty --abbrev=8 --match "$release" --match "$release-rc.*")
case $described in
v*) echo "$described" ;;
*) echo "$release-dev.$(git rev-list --count HEAD).g$described" ;;
esac
