# Gives a plain `pulumi preview` or `pulumi up` the lab's settings, if the stack's own file names no image.
# The lab writes the variables engine, project, stack and file above this text.
for word; do
    case $word in -s* | --stack* | -C* | --cwd* | --config-file*) exec "$engine" "$@" ;; esac
done
case $1 in preview | up | refresh | destroy)
    if [ "$(pwd -P)" = "$project" ] && [ "$PULUMI_STACK" = "$stack" ] &&
        ! grep -Eqs '^ +([^ #]+:)?(image|appImage):' "Pulumi.$stack.yaml"; then
        echo "Using the lab's settings in $file." >&2
        exec "$engine" "$@" "--config-file=$file"
    fi
esac
exec "$engine" "$@"
