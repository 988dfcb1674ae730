"""The kinds of problems, each with its fix. Users accept findings by their IDs, so never rename a member."""

from enum import Enum, unique


@unique
class Cause(Enum):
    # The broker or its operator refuses a declaration.
    INVALID_NAME = "Choose another name"
    INVALID_QUEUE = "Make the queue durable and permanent, or use a classic queue"
    INVALID_EXCHANGE = "Correct the exchange's type or arguments"
    INVALID_ARGUMENT = "Correct or remove the argument, because the broker refuses it"
    INVALID_BINDING = "Correct or remove the binding"
    INVALID_POLICY = "Correct the policy, because the broker refuses it"
    INVALID_FIELD = "Correct or remove the field"
    INVALID_RESOURCE = "Correct the resource, or it never becomes ready"
    DEPRECATED_FEATURE = "Stop using the feature, or permit it"
    QUEUE_MIRRORING = "Remove the ha-* keys, and use quorum queues for replication"
    MISSING_PLUGIN = "Install and enable the plugin, or remove what needs it"
    MISSING_EXCHANGE = "Correct the name, or declare the exchange and its bindings"
    MISSING_QUEUE = "Correct the name, or declare the queue"
    MISSING_VHOST = "Correct the name, or declare the vhost"
    MISSING_USER = "Correct the name, or declare the user"
    MISSING_FIELD = "Add the field"
    DUPLICATE = "Declare it once, or give each its own name"
    LOAD_ORDER = "Move the declaration to an earlier file, or rename the files"
    LOAD_FOLDER = "Move it out of the folder"
    UNLISTED_FILE = "Add the file to the resources of a kustomization, or delete it"

    # The broker accepts a declaration, but does not apply it.
    UNSUPPORTED_POLICY = "Remove that key, or write a separate policy for each queue type"
    OVERRIDDEN_POLICY = "Put all keys into the one policy with the highest priority"
    UNUSED_POLICY = "Correct the policy's pattern or what it applies to"
    IGNORED_ARGUMENT = "Correct or remove the argument"
    IGNORED_SETTING = "Correct or remove the setting"
    IGNORED_TYPE = "Set the queue's type with the argument x-queue-type"
    IGNORED_WILDCARD = "Use a topic exchange, or bind each key"
    IGNORED_CONDITION = "Correct the binding's arguments, or the exchange's type"

    # The broker drops messages.
    NO_ROUTE = "Bind a queue that matches these messages, or change their routing key"
    UNUSED_DEAD_LETTER_ROUTE = "Set dead-letter-exchange and its routing key on the queues that should use it"
    DEFAULT_DELIVERY_LIMIT = "Add a dead-letter exchange, or set delivery-limit to -1"
    DROPPED_AT_LIMIT = "Add a dead-letter exchange, or remove the limit"
    DROPPED_WHEN_FULL = "Add a dead-letter exchange, or remove the length limit"
    REFUSED_DEAD_LETTER = "Remove the length limit, or use a quorum queue with overflow reject-publish"
    TEMPORARY_QUEUE = "Declare the queue without expires and auto-delete"
    TRANSIENT_QUEUE = "Declare the queue as durable"
    TRANSIENT_EXCHANGE = "Declare the exchange as durable"

    # Dead letters return to their queue, or multiply.
    EXPIRY_CYCLE = "Remove a TTL, or end the route in a queue without one"
    LIMIT_CYCLE = "Turn that limit off, or also route the dead letters to a queue that keeps them"
    REJECTION_LOOP = "Add a delay queue, or end the route in a queue without a dead-letter exchange"
    COPIED_RETRY = "Give each queue its own retry queue, which returns messages by name through the default exchange"
    COPIED_DEAD_LETTER = "Use a direct exchange, and give each queue its own dead-letter-routing-key and binding"

    # The model cannot tell.
    NOT_CHECKED = "Test this part on a broker"
    NOT_READ = "Pipe the rendered or decrypted files to `eco2 check -`, and accept this finding"

    @property
    def id(self) -> str:
        return self.name.lower().replace("_", "-")

    @property
    def fix(self) -> str:
        return self.value
