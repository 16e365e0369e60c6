"""Random Protobuf schemas and messages. Google's parser and JSON printer are the oracle."""

import base64

from google.protobuf import (
    any_pb2,
    descriptor_pb2,
    descriptor_pool,
    duration_pb2,
    empty_pb2,
    field_mask_pb2,
    json_format,
    message_factory,
    struct_pb2,
    timestamp_pb2,
    wrappers_pb2,
)

from common import integer, real, text

F = descriptor_pb2.FieldDescriptorProto
BUILT_IN = [
    any_pb2,
    duration_pb2,
    empty_pb2,
    field_mask_pb2,
    struct_pb2,
    timestamp_pb2,
    wrappers_pb2,
]
KNOWN = ["." + m.full_name for f in BUILT_IN for m in f.DESCRIPTOR.message_types_by_name.values()]
INTEGERS = {
    F.TYPE_INT32: (32, True),
    F.TYPE_SINT32: (32, True),
    F.TYPE_SFIXED32: (32, True),
    F.TYPE_INT64: (64, True),
    F.TYPE_SINT64: (64, True),
    F.TYPE_SFIXED64: (64, True),
    F.TYPE_UINT32: (32, False),
    F.TYPE_FIXED32: (32, False),
    F.TYPE_UINT64: (64, False),
    F.TYPE_FIXED64: (64, False),
}
KEYS = list(INTEGERS) + [F.TYPE_BOOL, F.TYPE_STRING]
SCALARS = KEYS + [F.TYPE_FLOAT, F.TYPE_DOUBLE, F.TYPE_BYTES]


def set_type(rng, field, package, messages):
    pick = rng.random()
    if pick < 0.55:
        field.type = rng.choice(SCALARS)
    elif pick < 0.65:
        field.type, field.type_name = F.TYPE_ENUM, ".%s.Color" % package
    else:
        field.type, field.type_name = F.TYPE_MESSAGE, rng.choice(messages if pick < 0.8 else KNOWN)


def add_fields(rng, file, message, name, messages):
    count = rng.randrange(1, 9)
    numbers = rng.sample(list(range(1, 12)) + [300, 70000, 2**29 - 1], count)
    in_oneof = rng.choice([0, 0, 2, 3])
    if in_oneof:
        message.oneof_decl.add(name="choice")
    for i, number in enumerate(numbers):
        field = message.field.add(name="f_%d" % i, number=number, label=F.LABEL_OPTIONAL)
        shape = rng.randrange(8)
        if i < in_oneof:
            field.oneof_index, shape = 0, 7
        if shape == 0:
            entry = message.nested_type.add(name="F%dEntry" % i)
            entry.options.map_entry = True
            entry.field.add(name="key", number=1, label=F.LABEL_OPTIONAL, type=rng.choice(KEYS))
            set_type(
                rng,
                entry.field.add(name="value", number=2, label=F.LABEL_OPTIONAL),
                file.package,
                messages,
            )
            field.label, field.type, field.type_name = (
                F.LABEL_REPEATED,
                F.TYPE_MESSAGE,
                name + "." + entry.name,
            )
            continue
        set_type(rng, field, file.package, messages)
        if shape < 3:
            field.label = F.LABEL_REPEATED
            if field.type not in (F.TYPE_STRING, F.TYPE_BYTES, F.TYPE_MESSAGE):
                field.options.packed = rng.random() < 0.5
        if file.syntax == "proto2" and field.type_name in messages and rng.random() < 0.3:
            field.type = F.TYPE_GROUP
        if shape == 3 and file.syntax == "proto3":
            field.proto3_optional, field.oneof_index = True, len(message.oneof_decl)
            message.oneof_decl.add(name="_" + field.name)


def make_file(rng, package, imported):
    file = descriptor_pb2.FileDescriptorProto(
        name=package + ".proto", package=package, syntax=rng.choice(["proto2", "proto3"])
    )
    file.dependency.extend(
        [m.DESCRIPTOR.name for m in BUILT_IN] + (["base.proto"] if imported else [])
    )
    color = file.enum_type.add(name="Color")
    for name, number in (("NONE", 0), ("BLUE", 7), ("RED", 1), ("DARK", -3)):
        color.value.add(name=name, number=number)
    first, second = file.message_type.add(name="A"), file.message_type.add(name="B")
    own = {
        ".%s.A" % package: first,
        ".%s.B" % package: second,
        ".%s.B.C" % package: second.nested_type.add(name="C"),
    }
    for name, message in own.items():
        add_fields(rng, file, message, name, list(own) + imported)
    return file, list(own)


def scalar(rng, field):
    if field.type in INTEGERS:
        return integer(rng, *INTEGERS[field.type])
    if field.type == F.TYPE_ENUM:
        return rng.choice([0, 1, 7, -3] + ([] if field.enum_type.is_closed else [99]))
    if field.type in (F.TYPE_FLOAT, F.TYPE_DOUBLE):
        return real(rng, field.type == F.TYPE_FLOAT)
    return {
        F.TYPE_BOOL: rng.random() < 0.5,
        F.TYPE_STRING: text(rng),
        F.TYPE_BYTES: rng.randbytes(rng.randrange(5)),
    }[field.type]


def fill_known(rng, m, depth):
    name, nanos = m.DESCRIPTOR.name, rng.choice([0, 120000000, 5000, rng.randrange(10**9)])
    tree = {"a": [1.5, None, True, {"b": text(rng)}, []], "k" + text(rng): rng.random()}
    if name == "Timestamp":
        m.seconds, m.nanos = rng.randint(-62135596800, 253402300799), nanos
    elif name == "Duration":
        sign = rng.choice([1, -1])
        m.seconds, m.nanos = sign * rng.choice([0, rng.randrange(10**11)]), sign * nanos
    elif name == "FieldMask":
        m.paths.extend(rng.sample(["a", "foo_bar", "x.y_z"], rng.randrange(3)))
    elif name in ("Struct", "ListValue", "Value"):
        json_format.ParseDict(
            {"Struct": tree, "ListValue": tree["a"], "Value": rng.choice(tree["a"])}[name], m
        )
    elif name == "Any":
        pool = m.DESCRIPTOR.file.pool
        inner = message_factory.GetMessageClass(
            pool.FindMessageTypeByName(rng.choice(["base.A", "google.protobuf.Duration"]))
        )()
        fill(rng, inner, depth + 1)
        m.type_url, m.value = "example.org/" + inner.DESCRIPTOR.full_name, inner.SerializeToString()
    else:
        return False
    return True


def fill(rng, m, depth):
    m.SetInParent()
    if m.DESCRIPTOR.file.package == "google.protobuf" and fill_known(rng, m, depth) or depth > 3:
        return
    for field in m.DESCRIPTOR.fields:
        if rng.random() < 0.35:
            continue
        slot, inner = getattr(m, field.name), field.message_type
        if inner and inner.GetOptions().map_entry:
            for _ in range(rng.randrange(4)):
                key, value = scalar(rng, inner.fields[0]), inner.fields[1]
                if value.message_type:
                    fill(rng, slot[key], depth + 1)
                else:
                    slot[key] = scalar(rng, value)
        elif field.is_repeated:
            for _ in range(rng.randrange(4)):
                fill(rng, slot.add(), depth + 1) if inner else slot.append(scalar(rng, field))
        elif inner:
            fill(rng, slot, depth + 1)
        else:
            setattr(m, field.name, scalar(rng, field))


def schema_of(file, references):
    return {
        "type": "PROTOBUF",
        "text": base64.b64encode(file.SerializeToString()).decode(),
        "references": references,
    }


def case(rng):
    """Returns the schema, and pairs of bytes and their expected JSON, or ... if they have none."""
    pool = descriptor_pool.DescriptorPool()
    for module in BUILT_IN:
        pool.AddSerializedFile(module.DESCRIPTOR.serialized_pb)
    base, imported = make_file(rng, "base", [])
    file, names = make_file(rng, "app.v1", imported)
    pool.Add(base)
    pool.Add(file)
    values = []
    for _ in range(10):
        name, indexes = rng.choice(list(zip(names, [b"\0", b"\2\2", b"\4\2\0"])))
        cls, data = message_factory.GetMessageClass(pool.FindMessageTypeByName(name[1:])), b""
        for _ in range(rng.choice([1, 1, 2, 3])):  # Concatenated messages are merged.
            m = cls()
            fill(rng, m, 0)
            data += m.SerializeToString() + rng.choice([b"", b"\xa0\x06\x05", b"\xaa\x06\x01x"])
        try:
            expected = json_format.MessageToDict(
                cls.FromString(data), preserving_proto_field_name=True, descriptor_pool=pool
            )
        except (json_format.Error, ValueError):  # Two merged Durations can have opposite signs.
            expected = ...
        except Exception as error:  # A merged Any can have the bytes of another type.
            if type(error).__name__ != "DecodeError":
                raise
            continue
        values.append((indexes + data, expected))
    return schema_of(file, [{"name": base.name, "schema": schema_of(base, [])}]), values
