create table matches (
  id text primary key,
  score text not null
);
