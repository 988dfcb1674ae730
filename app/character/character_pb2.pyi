from google.protobuf import timestamp_pb2 as _timestamp_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class RewardStatus(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    REWARD_STATUS_UNSPECIFIED: _ClassVar[RewardStatus]
    NONE: _ClassVar[RewardStatus]
    GRANTED: _ClassVar[RewardStatus]
    OWNED: _ClassVar[RewardStatus]
REWARD_STATUS_UNSPECIFIED: RewardStatus
NONE: RewardStatus
GRANTED: RewardStatus
OWNED: RewardStatus

class GrantRewardRequest(_message.Message):
    __slots__ = ("user_id", "task_id", "classification", "has_rules", "insufficient", "completed_at")
    USER_ID_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    CLASSIFICATION_FIELD_NUMBER: _ClassVar[int]
    HAS_RULES_FIELD_NUMBER: _ClassVar[int]
    INSUFFICIENT_FIELD_NUMBER: _ClassVar[int]
    COMPLETED_AT_FIELD_NUMBER: _ClassVar[int]
    user_id: str
    task_id: str
    classification: Classification
    has_rules: bool
    insufficient: bool
    completed_at: _timestamp_pb2.Timestamp
    def __init__(self, user_id: _Optional[str] = ..., task_id: _Optional[str] = ..., classification: _Optional[_Union[Classification, _Mapping]] = ..., has_rules: bool = ..., insufficient: bool = ..., completed_at: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ...) -> None: ...

class Classification(_message.Message):
    __slots__ = ("major_category", "middle_category", "minor_category")
    MAJOR_CATEGORY_FIELD_NUMBER: _ClassVar[int]
    MIDDLE_CATEGORY_FIELD_NUMBER: _ClassVar[int]
    MINOR_CATEGORY_FIELD_NUMBER: _ClassVar[int]
    major_category: str
    middle_category: str
    minor_category: str
    def __init__(self, major_category: _Optional[str] = ..., middle_category: _Optional[str] = ..., minor_category: _Optional[str] = ...) -> None: ...

class GrantRewardResponse(_message.Message):
    __slots__ = ("status", "character", "catalogue_version", "decided_at")
    STATUS_FIELD_NUMBER: _ClassVar[int]
    CHARACTER_FIELD_NUMBER: _ClassVar[int]
    CATALOGUE_VERSION_FIELD_NUMBER: _ClassVar[int]
    DECIDED_AT_FIELD_NUMBER: _ClassVar[int]
    status: RewardStatus
    character: Character
    catalogue_version: int
    decided_at: _timestamp_pb2.Timestamp
    def __init__(self, status: _Optional[_Union[RewardStatus, str]] = ..., character: _Optional[_Union[Character, _Mapping]] = ..., catalogue_version: _Optional[int] = ..., decided_at: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ...) -> None: ...

class RecordScanResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class GetUserRequest(_message.Message):
    __slots__ = ("user_id",)
    USER_ID_FIELD_NUMBER: _ClassVar[int]
    user_id: str
    def __init__(self, user_id: _Optional[str] = ...) -> None: ...

class GetUserResponse(_message.Message):
    __slots__ = ("scans", "characters", "last_visit")
    SCANS_FIELD_NUMBER: _ClassVar[int]
    CHARACTERS_FIELD_NUMBER: _ClassVar[int]
    LAST_VISIT_FIELD_NUMBER: _ClassVar[int]
    scans: _containers.RepeatedCompositeFieldContainer[CategoryScans]
    characters: _containers.RepeatedCompositeFieldContainer[OwnedCharacter]
    last_visit: _timestamp_pb2.Timestamp
    def __init__(self, scans: _Optional[_Iterable[_Union[CategoryScans, _Mapping]]] = ..., characters: _Optional[_Iterable[_Union[OwnedCharacter, _Mapping]]] = ..., last_visit: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ...) -> None: ...

class EraseUserRequest(_message.Message):
    __slots__ = ("user_id", "last_completed_at")
    USER_ID_FIELD_NUMBER: _ClassVar[int]
    LAST_COMPLETED_AT_FIELD_NUMBER: _ClassVar[int]
    user_id: str
    last_completed_at: _timestamp_pb2.Timestamp
    def __init__(self, user_id: _Optional[str] = ..., last_completed_at: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ...) -> None: ...

class EraseUserResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class CategoryScans(_message.Message):
    __slots__ = ("major_category", "middle_category", "count")
    MAJOR_CATEGORY_FIELD_NUMBER: _ClassVar[int]
    MIDDLE_CATEGORY_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    major_category: str
    middle_category: str
    count: int
    def __init__(self, major_category: _Optional[str] = ..., middle_category: _Optional[str] = ..., count: _Optional[int] = ...) -> None: ...

class OwnedCharacter(_message.Message):
    __slots__ = ("character", "granted_at")
    CHARACTER_FIELD_NUMBER: _ClassVar[int]
    GRANTED_AT_FIELD_NUMBER: _ClassVar[int]
    character: Character
    granted_at: _timestamp_pb2.Timestamp
    def __init__(self, character: _Optional[_Union[Character, _Mapping]] = ..., granted_at: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ...) -> None: ...

class Character(_message.Message):
    __slots__ = ("code", "name", "type", "dialog")
    CODE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    TYPE_FIELD_NUMBER: _ClassVar[int]
    DIALOG_FIELD_NUMBER: _ClassVar[int]
    code: str
    name: str
    type: str
    dialog: str
    def __init__(self, code: _Optional[str] = ..., name: _Optional[str] = ..., type: _Optional[str] = ..., dialog: _Optional[str] = ...) -> None: ...
