-- The ids of the matches whose changes are not published yet.
create table outbox (id text not null);

create function record_change() returns trigger language plpgsql as $$
begin
  if tg_op = 'TRUNCATE' then
    insert into outbox select id from matches;
  else
    -- Both ids, because an update can change the primary key.
    insert into outbox select distinct id from (values (old.id), (new.id)) as ids (id) where id is not null;
  end if;
  return null;
end $$;

create trigger record_change after insert or update or delete on matches
  for each row execute function record_change();

create trigger record_truncate before truncate on matches
  for each statement execute function record_change();
