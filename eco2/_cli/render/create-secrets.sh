#!/bin/sh
# Creates the stack's Secrets and their namespaces from a file of variables: sh create-secrets.sh secrets.env
# Run it again to update the Secrets. No value appears on a command line, where other users could see it.
set -eu
umask 077
export LC_ALL=C
file=${1:?give it the file of variables, see secrets.env.example}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM

refuse() {
  printf '%s, line %s: %s\n' "$file" "$number" "$1" >&2
  exit 1
}

trim() {
  trimmed=${1#"${1%%[![:space:]]*}"}
  trimmed=${trimmed%"${trimmed##*[![:space:]]}"}
}

# Converts the file to UTF-8 with Unix line endings. Windows may save UTF-16, which is recognized by its byte order mark
# or by the zero byte in the first character.
cat "$file" >"$work"/typed
case $(od -An -tx1 -N2 "$work"/typed | tr -d '[:space:]') in
  fffe | ??00) iconv -f UTF-16LE -t UTF-8 "$work"/typed ;;
  feff | 00??) iconv -f UTF-16BE -t UTF-8 "$work"/typed ;;
  *) cat "$work"/typed ;;
esac >"$work"/text
return=$(printf '\r')
sed "s/$return\$//" "$work"/text | tr '\r' '\n' >"$work"/lines

# Values are literal text: they are never expanded or executed.
mark=$(printf '\357\273\277')
number=0
while IFS= read -r line || [ -n "$line" ]; do
  number=$((number + 1))
  trim "${line#"$mark"}"
  line=$trimmed
  case $line in
    '' | '#'*) continue ;;
    *=*) ;;
    *) refuse "this is no NAME=VALUE" ;;
  esac
  trim "${line%%=*}"
  trim "${trimmed#export[[:space:]]}"
  name=$trimmed
  trim "${line#*=}"
  value=$trimmed
  case $name in
    VARIABLES) ;;
    *) continue ;;
  esac
  case $value in
    \'*\' | \"*\")
      value=${value#?}
      value=${value%?}
      ;;
    *[[:space:]]*) refuse "$name has a blank in its value: put a comment on a line of its own, and quotes around a value with blanks" ;;
  esac
  case $value in
    *[![:print:]]*) refuse "$name has a character in its value that is not ASCII, or cannot be seen" ;;
  esac
  eval "$name=\$value"
done <"$work"/lines
rm "$work"/*
cd "$(dirname "$0")"

# The arguments are the namespace, the name, and JSON with the other fields, such as labels.
create() {
  kubectl create secret generic "$2" --namespace="$1" --from-file="$work" --dry-run=client --output=yaml |
    kubectl patch --local --type=merge --patch="$3" --output=yaml --filename=- |
    kubectl apply --server-side --force-conflicts --filename=-
  rm -f "$work"/*
}
