// WinFsp's access rules. Wine has one user, so a caller is the list of SIDs that its token would have.

enum { UNSET = -2 };

typedef char name[2048];
typedef char sid[128];

// An access list. Entries that deny are left out; WinFsp makes them only for modes such as 0077.
struct rights {
	sid owner, group;
	int entries;
	struct { sid who; uint32_t mask; } entry[16];
};

static struct rights fixed; // from the option FileSecurity
static sid own_user, own_group;
static const char *token; // the caller's SIDs, each between spaces
static int has_links;

static void sid_text(sid out, PSID id) {
	char *text = NULL;
	strcpy(out, id && ConvertSidToStringSidA(id, &text) ? text : "");
	LocalFree(text);
}

static void allow(struct rights *r, const char *who, uint32_t mask) {
	strcpy(r->entry[r->entries].who, who);
	r->entry[r->entries++].mask = mask;
}

// read_security lets Wine parse FileSecurity, and returns false if that fails.
static int read_security(void) {
	PSID info[32];
	HANDLE self;
	DWORD size;
	OpenProcessToken(GetCurrentProcess(), TOKEN_QUERY, &self);
	GetTokenInformation(self, TokenUser, info, sizeof info, &size);
	sid_text(own_user, info[0]);
	GetTokenInformation(self, TokenPrimaryGroup, info, sizeof info, &size);
	sid_text(own_group, info[0]);
	if (!*option.security)
		return 1;

	PSECURITY_DESCRIPTOR descriptor;
	if (!ConvertStringSecurityDescriptorToSecurityDescriptorA(option.security, SDDL_REVISION_1, &descriptor, NULL))
		return 0;
	BOOL unused;
	PACL list;
	GetSecurityDescriptorOwner(descriptor, info, &unused);
	sid_text(fixed.owner, info[0]);
	GetSecurityDescriptorGroup(descriptor, info, &unused);
	sid_text(fixed.group, info[0]);
	GetSecurityDescriptorDacl(descriptor, &unused, &list, &unused);
	ACCESS_ALLOWED_ACE *entry;
	for (int i = 0; GetAce(list, i, (void **)&entry); i++) {
		sid who;
		sid_text(who, &entry->SidStart);
		allow(&fixed, who, entry->Mask);
	}
	return 1;
}

// account finds the SID that an option uid or gid gives to a file. Of numbers, it knows only the well-known ones.
static void account(sid out, long chosen, uint32_t stored, const char *own) {
	if (chosen == -1) {
		strcpy(out, own);
		return;
	}
	uint32_t id = chosen == UNSET ? stored : chosen;
	sprintf(out, id < 512 ? "S-1-5-%u" : id < 1000 ? "S-1-5-32-%u" : "S-1-0-65534", id);
}

static uint32_t mode_of(const struct attrs *st) {
	return option.umask == UNSET ? st->mode : (st->mode & TYPE) | (0777 & ~option.umask);
}

static uint32_t mask_of(uint32_t mode, int bits) {
	uint32_t writes = FILE_WRITE_DATA | FILE_APPEND_DATA | FILE_WRITE_ATTRIBUTES;
	if ((mode & (TYPE | 01000)) == DIRECTORY)
		writes |= FILE_DELETE_CHILD;
	return SYNCHRONIZE | READ_CONTROL | FILE_READ_ATTRIBUTES | FILE_READ_EA |
		(bits & 4 ? FILE_READ_DATA : 0) | (bits & 2 ? writes : 0) | (bits & 1 ? FILE_EXECUTE : 0);
}

static struct rights rights_of(const struct attrs *st) {
	struct rights r = fixed;
	if (!*r.owner)
		account(r.owner, option.uid, st->uid, own_user);
	if (!*r.group)
		account(r.group, option.gid, st->gid, own_group);
	if (!*option.security) {
		uint32_t mode = mode_of(st), owns = DELETE | WRITE_DAC | WRITE_OWNER | FILE_WRITE_ATTRIBUTES | FILE_WRITE_EA;
		allow(&r, r.owner, owns | mask_of(mode & ~01000, mode >> 6));
		allow(&r, r.group, mask_of(mode, mode >> 3));
		allow(&r, "S-1-1-0", mask_of(mode, mode));
	}
	return r;
}

// granted returns the caller's rights to a file.
static uint32_t granted(const struct attrs *st) {
	struct rights r = rights_of(st);
	uint32_t mask = 0;
	for (int i = 0; i < r.entries; i++) {
		name who;
		sprintf(who, " %s ", r.entry[i].who);
		if (strstr(token, who))
			mask |= r.entry[i].mask;
	}
	return mask;
}

// mode_from returns the mode that WinFsp derives from an access list.
static uint32_t mode_from(const struct rights *r) {
	uint32_t mode = 0;
	for (int i = 0; i < r->entries; i++) {
		const char *who = r->entry[i].who;
		uint32_t mask = r->entry[i].mask;
		int bits = (mask & FILE_READ_DATA ? 4 : 0) | (mask & FILE_WRITE_DATA ? 2 : 0) | (mask & FILE_EXECUTE ? 1 : 0);
		int all = !strcmp(who, "S-1-1-0") || !strcmp(who, "S-1-5-11");
		mode |= bits * (all ? 0111 : (strcmp(who, r->owner) ? 0 : 0100) | (strcmp(who, r->group) ? 0 : 010));
	}
	return mode;
}

// Results are 0, the negative errno of the file system, or one of these.
enum { REPARSE = -1000, NAME_INVALID = -1001, CANNOT_DELETE = -1002 };

static const char *parent(name out, path file) {
	strcpy(out, file);
	char *slash = strrchr(out, '/');
	slash[slash == out] = 0;
	return out;
}

// look_up reads the attributes of a file. Whether it exists or not, each directory above it is then tested for a link.
static int look_up(path file, struct attrs *st) {
	int err = fs.getattr(file, st);
	if (!has_links || (err && err != -ENOENT))
		return err;
	name prefix;
	strcpy(prefix, file);
	for (char *slash = prefix; (slash = strchr(slash + 1, '/')); *slash = '/') {
		struct attrs above;
		*slash = 0;
		if (fs.getattr(prefix, &above))
			break;
		if ((above.mode & TYPE) == LINK)
			return REPARSE;
	}
	return err;
}

// check is the access check of an open. Callers have the privilege to traverse, as all users do by default.
static int check(path file, uint32_t access) {
	struct attrs st, above;
	name dir;
	int err = look_up(file, &st);
	if (err)
		return err;
	uint32_t lacks = access & ~granted(&st);
	if (lacks & DELETE && !look_up(parent(dir, file), &above) && granted(&above) & FILE_DELETE_CHILD)
		lacks &= ~DELETE;
	if (lacks)
		return -EACCES;
	if ((st.mode & TYPE) == LINK)
		return REPARSE;
	int writes = access & (FILE_WRITE_DATA | FILE_APPEND_DATA) && (st.mode & TYPE) != DIRECTORY;
	return writes && st.flags & FLAG_READONLY ? -EACCES : 0;
}
