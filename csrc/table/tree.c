#include "table/tree.h"

#include "base/assert.h"

enum { BEYOND_TREE = 1 }; /* a result: a partial tree has not reached the key */

typedef struct change {
  sdm_table_file *file;
  sdm_table_key key;
  bool adds;
  const sdm_node *leaf;                    /* to append instead, or NULL */
  uint32_t replaced[SDM_TABLE_HEIGHT_MAX]; /* by level */
} change;

/* What takes the place of a node: none, one, or two with the first key of the second. */
typedef struct subtrees {
  int count;
  uint32_t ids[2], separator;
} subtrees;

/* Keys that arrive in ascending order fill their nodes, since only the new item is split off. */
static int store(const change *c, sdm_node *n, bool was_appended, subtrees *out) {
  sdm_table_file *f = c->file;
  bool adds_leaf = c->leaf && n->level == 0;
  *out = (subtrees){.count = n->count > 0};
  if (adds_leaf || n->count * sdm_node_width(n) > SDM_NODE_WORDS) {
    sdm_node right;
    int rc = 0;
    if (adds_leaf) {
      right = *c->leaf;
    } else {
      rc = sdm_node_split(f, n, was_appended ? n->count - 1 : n->count / 2, &right);
    }
    if (rc == 0) rc = sdm_node_store(f, &right, &out->ids[1]);
    if (rc != 0) return rc;
    out->separator = right.words[SDM_ITEM_SLOT];
    out->count = 2;
  }
  return n->count > 0 ? sdm_node_store(f, n, &out->ids[0]) : 0;
}

static int change_leaf(const change *c, sdm_node *n, int at) {
  SDM_ASSERT(n->level == 0 && c->file->state.slot_index != SDM_TABLE_NONE);
  uint32_t slot = (uint32_t)c->file->state.slot_index;
  if (c->adds) return sdm_node_insert(c->file, n, at, slot, 0);
  if (at == n->count || sdm_node_item(n, at)[SDM_ITEM_SLOT] != slot) {
    return sdm_table_file_corrupt(c->file);
  }
  sdm_node_remove(n, at);
  return 0;
}

static int replace_child(sdm_table_file *f, sdm_node *n, int at, const subtrees *with) {
  SDM_ASSERT(n->level > 0 && at >= 0 && at < n->count);
  sdm_node_item(n, at)[SDM_ITEM_CHILD] = with->ids[0];
  if (with->count == 0) sdm_node_remove(n, at);
  return with->count == 2 ? sdm_node_insert(f, n, at + 1, with->separator, with->ids[1]) : 0;
}

/* Leaves the changed copy of the node in `n`. `is_last` is cleared unless the key is the last. */
static int change_node(change *c, uint32_t id, uint32_t level, bool *is_last, sdm_node *n) {
  sdm_table_file *f = c->file;
  if (sdm_node_load(f, &f->state, id, level, n) != 0) return sdm_table_file_corrupt(f);
  SDM_ASSERT(level < SDM_TABLE_HEIGHT_MAX);
  c->replaced[level] = id;
  int rank = sdm_node_rank(f, &f->state, n, c->key, level > 0);
  if (rank < 0) return rank;
  *is_last = *is_last && rank == n->count;
  if (level == 0 && c->leaf) return *is_last ? 0 : sdm_table_file_corrupt(f);
  if (level == 0 && *is_last && f->state.tree.order != SDM_TABLE_ORDERED) return BEYOND_TREE;
  if (level == 0) return change_leaf(c, n, rank);

  sdm_node child;
  subtrees with;
  int rc = change_node(c, sdm_node_item(n, rank - 1)[SDM_ITEM_CHILD], level - 1, is_last, &child);
  if (rc == 0) rc = store(c, &child, *is_last, &with);
  return rc == 0 ? replace_child(f, n, rank - 1, &with) : rc;
}

static int set_root(const change *c, sdm_node *root, bool was_appended) {
  sdm_table_file *f = c->file;
  sdm_table_tree *tree = &f->state.tree;
  if (root->level > 0 && root->count == 1) {
    tree->root = root->words[SDM_ITEM_CHILD];
    tree->height = root->level;
    return 0;
  }
  subtrees top;
  int rc = store(c, root, was_appended, &top);
  if (rc == 0 && top.count == 2) {
    *root = (sdm_node){.count = 1, .level = (uint8_t)(root->level + 1)};
    rc = replace_child(f, root, 0, &top);
    if (rc == 0) rc = store(c, root, false, &top);
  }
  tree->root = top.ids[0];
  tree->height = top.count > 0 ? root->level + 1u : 0;
  return rc;
}

static int change_tree(change *c) {
  sdm_table_file *f = c->file;
  uint32_t height = f->state.tree.height;
  bool is_last = true;
  sdm_node root = {0};
  int rc = height > 0 ? change_node(c, f->state.tree.root, height - 1, &is_last, &root)
                      : change_leaf(c, &root, 0);
  if (rc == BEYOND_TREE) return 0;
  if (rc == 0) rc = set_root(c, &root, is_last);
  for (uint32_t level = 0; rc == 0 && level < height; level++) {
    rc = sdm_node_free(f, c->replaced[level]);
  }
  return rc;
}

/* Nodes are reserved first, so that only corruption can interrupt a change. */
int sdm_table_insert(sdm_table_file *f, const sdm_table_entry *e, const sdm_table_place *place) {
  const sdm_table_tree *tree = &f->state.tree;
  bool was_listed = place->has_entry && sdm_table_entry_is_listed(&place->entry);
  bool has_tree = tree->order == SDM_TABLE_ORDERED || tree->height > 0;
  if (!has_tree || was_listed == sdm_table_entry_is_listed(e))
    return sdm_table_set_entry(f, e, place);
  int rc = sdm_node_reserve(f, 2 * tree->height + 1);
  if (rc == 0) rc = sdm_table_set_entry(f, e, place);
  if (rc != 0) return rc;
  return change_tree(&(change){f, sdm_table_key_of(e), .adds = !was_listed});
}

int sdm_table_append_leaf(sdm_table_file *f, const sdm_node *leaf, sdm_table_key first) {
  uint32_t height = f->state.tree.height;
  int rc = sdm_node_reserve(f, 2 * height + 1);
  if (rc != 0) return rc;
  if (height > 0) return change_tree(&(change){f, first, .leaf = leaf});
  sdm_node root = *leaf;
  return set_root(&(change){.file = f}, &root, true);
}

int sdm_table_last_key(sdm_table_file *f, sdm_table_key *out) {
  uint32_t next = f->state.tree.root;
  *out = (sdm_table_key){0};
  if (f->state.tree.height == 0) return 0;
  for (uint32_t level = f->state.tree.height; level-- > 0;) {
    sdm_node n;
    if (sdm_node_load(f, &f->state, next, level, &n) != 0) return sdm_table_file_corrupt(f);
    next = sdm_node_item(&n, n.count - 1)[level > 0 ? SDM_ITEM_CHILD : SDM_ITEM_SLOT];
  }
  sdm_table_entry e;
  if (sdm_table_entry_in(f, NULL, next, &e) != 1) return sdm_table_file_corrupt(f);
  *out = sdm_table_key_of(&e);
  return 0;
}
